package cluster

// MemberAsker lets package cluster_test check an implementation in a package that imports this one.
type MemberAsker = memberAsker
