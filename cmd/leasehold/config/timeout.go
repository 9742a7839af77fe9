package config

import "time"

// ChangeTimeout is how long a change of the policy or the revocations may take: it waits until a node that is cut off must have noticed.
const ChangeTimeout = 30 * time.Second
