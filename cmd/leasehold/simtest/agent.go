package simtest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// addServer adds the machine serverN. Its program dhcpN is one DHCP server of each pair, and agentN is the `leasehold feed` for both.
func (w *world) addServer(i int) {
	c := w.addComputer(fmt.Sprint("server", i+1))
	var servers []*server
	for _, p := range w.pairs {
		p.servers[i] = newServer(p, i, c, filepath.Join(w.folder(c.name), p.source))
		servers = append(servers, p.servers[i])
	}
	w.agents[i] = &client{port: grpcPort}
	w.agents[i].program = w.addProgram(fmt.Sprint("agent", i+1), c, func(p *process) func(context.Context) error { return w.openAgent(i, servers, p) })
	dhcp := w.addProgram(fmt.Sprint("dhcp", i+1), c, func(p *process) func(context.Context) error {
		var sockets []*listener
		for _, s := range servers {
			w.with(func() { s.start(p) })
			socket := p.listenAt(s.socket())
			sockets = append(sockets, socket)
			w.running.Go(func() { s.serveCommands(socket) })
		}
		return func(ctx context.Context) error {
			<-ctx.Done()
			for i, s := range servers {
				sockets[i].Close()
				w.with(func() { s.stop(p) })
			}
			return nil
		}
	})
	dhcp.killed = func() {
		dhcp.cancel()
		<-dhcp.done
	}
}

func (w *world) openAgent(i int, servers []*server, p *process) func(context.Context) error {
	name := fmt.Sprint("dhcp", i+1)
	text := fmt.Sprintf("instance: %s\nhttp: {listen: \"\"}\ncluster: [%q, %q, %q]\nsources:\n", name,
		w.nodes[i].address(grpcPort), w.nodes[i+1].address(grpcPort), w.nodes[(i+2)%3].address(grpcPort))
	for _, s := range servers {
		files := fmt.Sprintf("leases: %q, config: %q", s.leaseFile(), s.configFile())
		switch {
		case s.pair.dhcpd:
			text += fmt.Sprintf("- {name: %s, isc_dhcp: {%s}}\n", s.pair.source, files)
		case s.pair.dnsmasq:
			text += fmt.Sprintf("- {name: %s, dnsmasq: {%s, ipv4: true}}\n", s.pair.source, files)
		case w.settings.noControl:
			text += fmt.Sprintf("- {name: %s, kea: {%s}}\n", s.pair.source, files)
		default:
			text += fmt.Sprintf("- {name: %s, kea: {%s, control: {url: %q}}}\n", s.pair.source, files, "unix:"+s.socket())
		}
	}
	cfg, _, err := config.ParseFeeder("feed.yaml", []byte(text), nil)
	must(err)
	w.with(func() {
		for _, s := range servers {
			s.noteAgentStart()
		}
	})
	h := hostOf(w.agents[i].computer, p)
	h.Kernel = w.kernelOf(servers)
	h.Watch = func(path string) (<-chan struct{}, func()) {
		s, changed := servers[0], make(chan struct{}, 1)
		if filepath.Base(path) != filepath.Base(s.leaseFile()) {
			s = servers[1]
		}
		w.with(func() { s.watchers[changed] = true })
		return changed, func() { w.with(func() { delete(s.watchers, changed) }) }
	}
	warnings := slog.NewTextHandler(warningJudge{w}, &slog.HandlerOptions{Level: slog.LevelWarn})
	log := slog.New(slog.NewMultiHandler(w.log.Handler(), warnings))
	assembled, err := agent.AssembleFeeder(cfg, h, log.With("at", w.agents[i].name))
	must(err)
	return func(ctx context.Context) error { return assembled.Run(ctx, w.agents[i].hangup) }
}

// warningJudge reads an agent's warnings. It convicts a resync for a jump of cluster time, if no node has ever had a wrong clock.
type warningJudge struct{ world *world }

func (j warningJudge) Write(line []byte) (int, error) {
	if w := j.world; bytes.Contains(line, []byte("cluster time has jumped")) {
		w.with(func() {
			if !slices.ContainsFunc(w.nodes[:], func(n *node) bool { return !n.computer.clockSet.IsZero() }) {
				w.convict("needless resync", "all clocks of the nodes were right, but an agent says: %s", line)
			}
		})
	}
	return len(line), nil
}
