package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench/plot"
)

// Plot draws the benchmark's figures as SVG files, in a folder that it creates: growth.svg shows costs that were measured at several sizes,
// subscriptions.svg subscriptions in several windows.
func Plot(dir string, rows []Row) error {
	var costs []plot.Chart
	for _, key := range growthKeys(rows, "") {
		points, first := series(rows, key)
		c := plot.Chart{Title: first.Name, Y: first.Unit, X: "bindings"}
		switch {
		case strings.HasPrefix(key, "growth.relays"):
			c.X, c.LogX = "relays", true
		case strings.HasPrefix(key, "growth.requestors"):
			c.X, c.LogX = "requestors", true
		}
		l := plot.Line{}
		for _, p := range points {
			l.Points = append(l.Points, plot.Point{X: p.Size, Y: p.Cost})
		}
		c.Lines = []plot.Line{l}
		costs = append(costs, c)
	}
	stalls := plot.Chart{Title: "subscribers, acknowledgement to socket", X: "window of 10 s", Y: "ms", LogY: true}
	for _, of := range []struct{ key, name string }{{"p50", "p50"}, {"p99", "p99"}, {"max", "slowest"}} {
		l := plot.Line{Name: of.name}
		for _, r := range rows {
			var window int
			var what string
			if n, _ := fmt.Sscanf(r.Key, "subscriptions.window%d.%s", &window, &what); n == 2 && what == of.key {
				l.Points = append(l.Points, plot.Point{X: float64(window), Y: max(0.01, r.Value)})
			}
		}
		stalls.Lines = append(stalls.Lines, l)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("draw figures: %w", err)
	}
	if len(costs) == 0 {
		costs = []plot.Chart{{Title: "how costs grow", X: "bindings"}}
	}
	if err := draw(filepath.Join(dir, "growth.svg"), "how costs grow", 3, costs...); err != nil {
		return err
	}
	return draw(filepath.Join(dir, "subscriptions.svg"), "subscribers over time", 1, stalls)
}

func draw(file, title string, columns int, charts ...plot.Chart) error {
	var b strings.Builder
	if err := plot.Write(&b, title, columns, charts...); err != nil {
		return fmt.Errorf("draw %s: %w", file, err)
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		return fmt.Errorf("draw figures: %w", err)
	}
	return nil
}
