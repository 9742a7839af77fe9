package localcluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// ReadMetrics returns the values of a node's metrics with these names. Raft's metrics are missing until they have counted something.
// It fails if the node cannot be reached by plain HTTP, or refuses the request.
func (n *Node) ReadMetrics(ctx context.Context, client *http.Client, names ...string) (map[string]string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTP+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %s", response.Status)
	}
	var text strings.Builder
	if _, err := io.Copy(&text, response.Body); err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, name := range names {
		if _, rest, ok := strings.Cut(text.String(), "\n"+name+" "); ok {
			value, _, _ := strings.Cut(rest, "\n")
			values[name] = strings.Clone(value) // a copy, so that the whole page does not stay in memory
		}
	}
	return values, nil
}

// awaitLevel waits until the node uses the highest format level that it reads. It does not wait for a node that refuses to show its metrics.
func (n *Node) awaitLevel(ctx context.Context) error {
	const active, highest = "leasehold_format_level", "leasehold_max_format_level"
	client := &http.Client{}
	defer client.CloseIdleConnections()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		levels, err := n.ReadMetrics(ctx, client, active, highest)
		if ctx.Err() != nil {
			return fmt.Errorf("wait for the format level of %s: %w; the end of its log:\n%s", n.Name, context.Cause(ctx), n.logTail())
		}
		if err != nil || levels[active] == levels[highest] {
			return nil
		}
		<-tick.C
	}
}
