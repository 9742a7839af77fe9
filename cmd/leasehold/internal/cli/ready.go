package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
)

// MaxReadyLine is the longest line of /readyz that is read, in octets.
const MaxReadyLine = 64 << 10

// NotReadyError is the answer of a node or an agent that is not ready.
type NotReadyError struct{ Reasons []string }

// Error returns the line that /readyz has sent.
func (e *NotReadyError) Error() string { return notready.Line(e.Reasons) }

// CheckReady requests /readyz of a node or an agent once. If the answer has reasons for not being ready, the error is a *NotReadyError.
func CheckReady(ctx context.Context, address string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/readyz", nil)
	if err != nil {
		return fmt.Errorf("--http %q: %w", address, err)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // no proxy: the node itself is asked
	r, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("not ready: %w", err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(io.LimitReader(r.Body, MaxReadyLine))
	switch {
	case r.StatusCode == http.StatusOK:
		return nil
	case err != nil:
		return fmt.Errorf("not ready: %w", err)
	}
	if reasons, _ := notready.ParseLine(strings.TrimSpace(string(b))); len(reasons) > 0 {
		return &NotReadyError{Reasons: reasons}
	}
	return fmt.Errorf("not ready: %s", r.Status)
}
