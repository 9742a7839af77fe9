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
	var blocks []string
	for _, c := range clients {
		blocks = append(blocks, c.String())
	}
	_, err := io.WriteString(w, strings.Join(blocks, "\n"))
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
		name, address := c.Path.Relay()
		port, remoteID := c.Path.Line()
		row := []string{c.ID(), c.HostName, strings.Join(leases, " "), cmp.Or(name, address), port, remoteID, c.Matched}
		for i := range row {
			row[i] = cmp.Or(row[i], "-")
		}
		rows = append(rows, row)
	}
	return cli.PrintTable(w, []string{"CLIENT", "HOST NAME", "LEASES", "RELAY", "PORT", "REMOTE-ID", "MATCHED"}, rows)
}
