package ingestv1

// The lowest 16 bits of an epoch identify the type of feeder. Other feeders choose all bits at random, so 1 in 32,768 of their epochs looks
// like that of a command or an agent.
const (
	feederBits   = 0xffff
	commandEpoch = 0xffff
	agentEpoch   = 0xfffe
)

// CommandEpoch turns a random number into the epoch of a command that feeds a source once and exits, such as `leasehold feed isc-dhcp
// --once`. The cluster does not report such a feeder as missing afterwards.
func CommandEpoch(random uint64) uint64 { return random | commandEpoch }

// OfCommand reports whether the epoch has the form that CommandEpoch returns.
func OfCommand(epoch uint64) bool { return epoch&feederBits == commandEpoch }

// AgentEpoch turns a random number into the epoch of an agent that feeds a source continuously. The cluster warns operators when such an
// agent is gone.
func AgentEpoch(random uint64) uint64 { return random&^feederBits | agentEpoch }

// OfAgent reports whether the epoch has the form that AgentEpoch returns.
func OfAgent(epoch uint64) bool { return epoch&feederBits == agentEpoch }
