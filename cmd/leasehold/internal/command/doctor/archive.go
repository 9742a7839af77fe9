package doctor

import (
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// archiveFile has the nodes and the certificate of the unit leasehold-archive.
const archiveFile = "/etc/leasehold-archive/leasehold/client.yaml"

// useArchive reports whether this machine has an archive. file is the archive's client.yaml. If the command names no cluster, useArchive makes it
// ask the archive's cluster.
func useArchive(flag *cli.NodesFlag, file string, isNamed bool) bool {
	client, err := config.LoadClient(file)
	if err != nil || len(client.Cluster) == 0 { // the archive's log has the error
		return false
	}
	if !isNamed {
		*flag.Nodes, flag.From = client.Cluster, file
		if flag.Identity == (config.Identity{}) {
			flag.Identity = client.TLS
		}
	}
	return true
}
