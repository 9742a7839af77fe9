package cli

// Where commands ask that are told no node and no server, by default or because this is where a cluster to try is: its first nodes, so that
// commands go on working when one of them ends.
var (
	UsualGRPC       = []string{"127.0.0.1:5470", "127.0.0.1:5475", "127.0.0.1:5476"}
	UsualLeasequery = []string{"[::1]:1547", "[::1]:1548", "[::1]:1549"} // only root may listen on 547

	UsualLeasequeryIPv4 = []string{"127.0.0.1:1067", "127.0.0.1:1068", "127.0.0.1:1069"} // of DHCPv4
)

// UsualHTTP is where commands ask whether the node of this machine is ready.
const UsualHTTP = "127.0.0.1:5473"
