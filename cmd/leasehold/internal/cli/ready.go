package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// MaxReadyLine bounds what a node says of its readiness, in octets.
const MaxReadyLine = 64 << 10

// CheckReady asks the HTTP port of a node once whether the node is ready. If it is not, the error has the reasons.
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
	case strings.HasPrefix(string(b), "not ready"):
		return errors.New(strings.TrimSpace(string(b)))
	}
	return fmt.Errorf("not ready: %s", r.Status)
}
