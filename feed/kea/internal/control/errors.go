package control

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"syscall"
)

// Reasons why Kea refuses a command. Compare a *CommandError with them by errors.Is.
var (
	ErrUnsupported  = errors.New("Kea does not have this command")
	ErrForbidden    = errors.New("the command is forbidden")
	ErrUnauthorized = errors.New("user or password is not accepted")
)

// ErrReply is wrapped when an answer does not have Kea's format.
var ErrReply = errors.New("not an answer from Kea")

// Kea's result codes.
const (
	resultSuccess     = 0
	ResultUnsupported = 2
	ResultEmpty       = 3
)

// CommandError means that Kea, or a proxy or control agent in front of it, has refused a command or failed to execute it.
type CommandError struct {
	Command string
	Status  int    // HTTP status; 0 on a unix socket
	Result  int    // Kea's result code
	Text    string // the text of the answer
	Hint    string // advice for the operator; may be empty
}

// Error returns the command, the answer and the advice.
func (e *CommandError) Error() string {
	s := e.Command + ": "
	if !e.ok() {
		s += fmt.Sprintf("HTTP status %d", e.Status)
	} else {
		s += fmt.Sprintf("result %d", e.Result)
	}
	if e.Text != "" {
		s += fmt.Sprintf(": %s", e.Text)
	}
	if e.Hint != "" {
		s += " (" + e.Hint + ")"
	}
	return s
}

// Is reports whether the answer means ErrUnsupported, ErrForbidden or ErrUnauthorized.
func (e *CommandError) Is(target error) bool {
	switch target {
	case ErrUnsupported:
		return e.ok() && e.Result == ResultUnsupported
	case ErrForbidden:
		return e.Status == http.StatusForbidden || (e.ok() && e.Result == http.StatusForbidden)
	case ErrUnauthorized:
		return e.Status == http.StatusUnauthorized || (e.ok() && e.Result == http.StatusUnauthorized)
	}
	return false
}

func (e *CommandError) ok() bool { return e.Status == 0 || e.Status == http.StatusOK }

func newCommandError(command string, status int, r reply) *CommandError {
	const most = 300 // the maximum number of octets of Kea's text that the error shows
	e := &CommandError{Command: command, Status: status, Result: r.result, Text: strings.ToValidUTF8(r.text[:min(len(r.text), most)], "?")}
	switch {
	case errors.Is(e, ErrUnsupported) && strings.HasPrefix(command, "lease"):
		e.Hint = hookHint("lease_cmds")
	case errors.Is(e, ErrUnsupported) && strings.HasPrefix(command, "ha-"):
		e.Hint = hookHint("ha")
	case errors.Is(e, ErrForbidden):
		e.Hint = "this address does not allow the command: the HA hook's listener refuses it (restrict-commands); use one of Kea's own control-sockets, of the type unix, http or https"
	case errors.Is(e, ErrUnauthorized):
		e.Hint = "set user and password file as in authentication.clients of Kea's control socket, or basic-auth-user of the HA peer"
	case isNotForwarded(r.text):
		e.Hint = "add Kea's unix socket as control-sockets.dhcp6 to the control agent's configuration"
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		e.Hint = "is this the address of Kea's command API?"
	}
	return e
}

// hookHint returns advice on how to load a hook library in Kea.
func hookHint(hook string) string {
	return fmt.Sprintf(`Kea lacks the hook %s: add {"library": "/usr/lib/x86_64-linux-gnu/kea/hooks/libdhcp_%[1]s.so"} to "hooks-libraries" of its "Dhcp6", `+
		"with the path of your system, and restart it", hook)
}

// NetworkHint returns advice for the operator about a connection error; it may be empty.
func NetworkHint(err error) string {
	op, isOp := errors.AsType[*net.OpError](err)
	dialling := isOp && op.Op == "dial"
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return "set server_name to a name in this certificate (Kea itself does not check names)"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "set ca to the authority that issued Kea's certificate"
	case errors.As(err, new(tls.RecordHeaderError)), isNotTLS(err):
		return "the server does not use TLS: is it http://?"
	case needsCertificate(err):
		return "Kea requires a client certificate: set certificate and key"
	case dialling && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED)):
		return `is Kea running, and is this the address of its command API ("control-socket" of its "Dhcp6", since 3.0 "control-sockets")?`
	case dialling && errors.Is(err, fs.ErrPermission):
		return "only Kea's user may connect to the socket: run the agent as that user, _kea on Debian"
	case errors.Is(err, io.EOF):
		return "closed without an answer: is it https://?"
	case isNotHTTP(err):
		return "is this the address of Kea's command API?"
	}
	return ""
}
