package cli

// The addresses that commands ask if the user names no node and no server. They belong to the first nodes of a trial cluster. There are
// several, so that commands still work when one node stops.
var (
	UsualGRPC       = []string{"127.0.0.1:5470", "127.0.0.1:5475", "127.0.0.1:5476"}
	UsualLeasequery = []string{"[::1]:1547", "[::1]:1548", "[::1]:1549"} // only root may listen on 547

	UsualLeasequeryIPv4 = []string{"127.0.0.1:1067", "127.0.0.1:1068", "127.0.0.1:1069"} // of DHCPv4
)

// UsualHTTP is the default address at which commands ask whether this machine's node is ready.
const UsualHTTP = "127.0.0.1:5473"
