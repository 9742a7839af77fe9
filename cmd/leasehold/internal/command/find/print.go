package find

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
)

func printClients(w io.Writer, clients []clientinfo.Client) error {
	if len(clients) > clientinfo.MaxWhole && !clients[clientinfo.MaxWhole].OnlyRelated() {
		return printTable(w, clients)
	}
	_, err := io.WriteString(w, clientinfo.Customer(clients).String())
	return err
}

func printTable(w io.Writer, clients []clientinfo.Client) error {
	var rows [][]string
	for _, c := range clients {
		leases := c.Leases()
		if len(leases) > 2 {
			leases = append(leases[:2], fmt.Sprintf("and %d more", len(leases)-2))
		} else if len(leases) == 0 && len(c.Ended) > 0 {
			leases = []string{"none: " + c.Ended[0].Reason}
		}
		where := func(part func(clientinfo.Path) string) string {
			return strings.Join(clientinfo.Customer{c}.Where(part), ", ")
		}
		row := []string{c.ID(), c.HostName, strings.Join(leases, " "), where(clientinfo.Path.RelayName), where(clientinfo.Path.Port), where(clientinfo.Path.RemoteID), c.Matched}
		for i := range row {
			row[i] = cmp.Or(row[i], "-")
		}
		rows = append(rows, row)
	}
	return cli.PrintTable(w, []string{"CLIENT", "HOST NAME", "LEASES", "RELAY", "PORT", "REMOTE-ID", "MATCHED"}, rows)
}
