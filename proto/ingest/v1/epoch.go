package ingestv1

// The lowest 16 bits of an epoch identify the type of feeder. Other feeders choose all bits at random, so 1 in 32,768 of their epochs looks
// like that of a command or an agent.
const (
	feederBits   = 0xffff
	commandEpoch = 0xffff
	agentEpoch   = 0xfffe
)

// CommandEpoch turns a random number into an epoch for a one-time feeder: a command that sends its leases and exits, such as `leasehold
// feed isc-dhcp --once`. The cluster does not warn operators when such a feeder disconnects.
func CommandEpoch(random uint64) uint64 { return random | commandEpoch }

// OfCommand reports whether the epoch belongs to a one-time feeder, that is, whether it has the bit pattern that CommandEpoch sets.
func OfCommand(epoch uint64) bool { return epoch&feederBits == commandEpoch }

// AgentEpoch turns a random number into an epoch for an agent that runs continuously. The cluster warns operators when such an agent is no
// longer connected.
func AgentEpoch(random uint64) uint64 { return random&^feederBits | agentEpoch }

// OfAgent reports whether the epoch belongs to a continuously running agent, that is, whether it has the bit pattern that AgentEpoch sets.
func OfAgent(epoch uint64) bool { return epoch&feederBits == agentEpoch }
