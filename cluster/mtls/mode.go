package mtls

import "fmt"

// Mode decides whether a node accepts TLS, clear text or both on the cluster's ports, and how it connects to other nodes. A
// running cluster switches to TLS in the order Off, Accept, Prefer, Required. Finish each step on all nodes before the next one.
type Mode string

// The values of cluster.tls.mode.
const (
	Off      Mode = "off"      // clear text only
	Accept   Mode = "accept"   // accepts TLS and clear text; connects in clear text
	Prefer   Mode = "prefer"   // accepts TLS and clear text; connects with TLS
	Required Mode = "required" // TLS only; roles are enforced only in this mode
)

// ParseMode parses the value of cluster.tls.mode. An empty string means Off.
func ParseMode(s string) (Mode, error) {
	switch m := Mode(s); m {
	case "":
		return Off, nil
	case Off, Accept, Prefer, Required:
		return m, nil
	}
	return Off, fmt.Errorf("%q: want off, accept, prefer or required", s)
}

// TakesTLS reports whether a node in this mode can be reached with TLS.
func (m Mode) TakesTLS() bool { return m == Accept || m == Prefer || m == Required }
