package agent

// keaStopped is the notice that an operator sees when the DHCPv6 server has stopped.
const keaStopped = "no kea-dhcp6 runs on this machine any more; if this source's Kea ran here, it has stopped"
