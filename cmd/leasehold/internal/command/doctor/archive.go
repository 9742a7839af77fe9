package doctor

import (
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// archiveFile is the client configuration of the systemd unit leasehold-archive. It names the cluster's nodes and the archive's certificate.
const archiveFile = "/etc/leasehold-archive/leasehold/client.yaml"

// useArchive reports whether this machine has an archive. "file" is the path of the archive's client.yaml. If the user has named no cluster (isNamed is
// false), useArchive changes "flag" so that the command asks the nodes in that file.
func useArchive(flag *cli.NodesFlag, file string, isNamed bool) bool {
	client, err := config.LoadClient(file)
	if err != nil || len(client.Cluster) == 0 { // the error is not shown here, because the archive logs it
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
