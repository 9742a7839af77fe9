package config

import "time"

// ChangeTimeout is how long a change of the policy or the revocations may take. Such a change waits long enough for a disconnected node to
// notice that it is cut off.
const ChangeTimeout = 30 * time.Second
