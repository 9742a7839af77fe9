package clusterfiles

import (
	"errors"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/kea"
)

// passwordFile is the file from which an agent reads the password of Kea's database. The operator writes it on the agent's machine.
const passwordFile = "/" + etc + "/database.password"

// PasswordFile returns the path of the file with the password of s.Database.
func (Server) PasswordFile() string { return passwordFile }

// SetDatabase gives all Keas of c the SQL database with this URL. It does nothing if the URL is empty.
func (c *Cluster) SetDatabase(url string) error {
	d := kea.DatabaseConfig{URL: url}
	switch err := d.Validate(); {
	case url == "":
	case err != nil:
		return fmt.Errorf("--kea-database: %w", err)
	case d.HasPassword():
		return errors.New("--kea-database: leave out the password; each agent reads it from " + passwordFile)
	case !slices.ContainsFunc(c.Servers, func(s Server) bool { return s.Kind == Kea }):
		return errors.New("--kea-database needs --kea in the same command: name the Keas that use this database")
	}
	for i := range c.Servers {
		if c.Servers[i].Kind == Kea {
			c.Servers[i].Database = url
		}
	}
	return nil
}

// printDatabase prints the remaining steps for new agents that read a database.
func (w *Written) printDatabase(say printer) {
	readers := Cluster{Servers: slices.DeleteFunc(slices.Clone(w.New.Servers), func(s Server) bool { return s.Database == "" })}
	if names, _ := readers.machines(); names != "" {
		say("On %s, write the password of Kea's database into %s, prepare the database (docs/kea-database.md), and restart leasehold-feed.", names, passwordFile)
	}
}
