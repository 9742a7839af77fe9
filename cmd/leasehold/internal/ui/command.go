package ui

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"sync"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// flags holds the flags of `leasehold ui`.
type flags struct {
	call                                         cli.AdminCall
	listen, socket, certificate, key, token, who string
	history                                      string
	hosts                                        []string
	noOpen                                       bool
}

// Command returns the command `leasehold ui`.
func Command() *cobra.Command {
	var f flags
	c := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI: the cluster, its relays and its clients",
		Long: "Serve a web page with the cluster's findings, what each relay got, and a search for clients. It asks the nodes as other commands\n" +
			"do, so it needs no quorum. It changes nothing.\n\n" +
			"At a desk it listens on loopback, and prints and opens an address that works in one browser. For a team, use --socket behind a\n" +
			"reverse proxy that signs people in, or --listen with --tls-cert, --tls-key and --token-file. A team's page needs a certificate\n" +
			"with the role support, or reader to show no customers. See docs/ui.md.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.call.Flag = cli.AddNodesFlag(c, &f.call.Cluster, "")
	fl := c.Flags()
	fl.StringVar(&f.listen, "listen", "127.0.0.1:0", "address to listen at, HOST:PORT")
	fl.BoolVar(&f.noOpen, "no-open", false, "only print the address")
	fl.StringVar(&f.socket, "socket", "", "listen at this Unix socket, for a reverse proxy that signs people in")
	fl.StringVar(&f.who, "user-header", "X-Forwarded-User", "with --socket: the header in which the proxy names the person")
	fl.StringVar(&f.certificate, "tls-cert", "", "the page's certificate, PEM")
	fl.StringVar(&f.key, "tls-key", "", "its key, PEM")
	fl.StringVar(&f.token, "token-file", "", "file with the password of the page; people sign in with any name")
	fl.StringSliceVar(&f.hosts, "host", nil, "names by which browsers reach the page, besides those of loopback and of --tls-cert")
	fl.StringVar(&f.history, "history", "", "the file of leasehold archive: searches also show earlier leases, and take a time")
	c.MarkFlagsRequiredTogether("tls-cert", "tls-key", "token-file")
	c.MarkFlagsMutuallyExclusive("socket", "listen")
	c.MarkFlagsMutuallyExclusive("socket", "token-file")
	return c
}

// minToken is the minimum length of the password from --token-file, in octets. The password must be long, because the number of guesses is not limited.
const minToken = 20

func (f *flags) run(cmd *cobra.Command) (err error) {
	cfg := Config{Nodes: f.call.Cluster, Credentials: func() (*mtls.Credentials, error) { return f.call.Flag.Credentials(nil) }, Hosts: f.hosts,
		History: f.history, Out: cmd.OutOrStdout(), Log: slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))}
	team := f.socket != "" || f.token != ""
	if err := checkRole(cfg, team); err != nil {
		return err
	}
	switch {
	case f.socket != "":
		cfg.UserHeader = cmp.Or(f.who, "X-Forwarded-User")
		cfg.Listener, err = listenUnix(f.socket)
	case f.token != "":
		err = f.listenTLS(&cfg)
	default:
		cfg.Listener, err = ListenLoopback(f.listen)
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(f.history); f.history != "" && err != nil { // the archive may start later
		cfg.Log.Warn("cannot read the archive now", "error", err)
	}
	s := New(cfg)
	fmt.Fprintln(cmd.OutOrStdout(), s.URL())
	ctx, cancel := context.WithCancel(cmd.Context())
	var opening sync.WaitGroup
	defer opening.Wait()
	defer cancel()
	if !team && !f.noOpen {
		opening.Go(func() { openBrowser(ctx, s.URL()) })
	}
	return s.Run(ctx)
}

// checkRole returns an error if the UI's client certificate cannot be read. If a team shares the page, it also refuses a certificate whose role
// can change the cluster.
func checkRole(cfg Config, team bool) error {
	as, err := cfg.Credentials()
	if err != nil || as == nil || !team {
		return err
	}
	if own, err := as.Own(); err == nil && (own.Role == mtls.Operator || own.Role == mtls.Node) {
		return fmt.Errorf("a page for a team must not hold the key of %s, which can change the cluster: make one with `leasehold tls support NAME`", own)
	}
	return nil
}

// ListenLoopback returns the listener for a single user's page. It refuses an address other than loopback.
func ListenLoopback(address string) (net.Listener, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	if !isLoopback(host) {
		return nil, fmt.Errorf("--listen %s: the page shows customers' data, so beyond loopback it needs --tls-cert, --tls-key and --token-file (docs/ui.md)", address)
	}
	return net.Listen("tcp", address)
}

func isLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// listenUnix listens at a Unix socket. It replaces a socket file that an earlier run has left. Only the file's owner and group may connect,
// because the UI trusts the header with the user's name on every connection.
func listenUnix(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == os.ModeSocket {
		if conn, err := net.Dial("unix", path); err == nil {
			return nil, errors.Join(fmt.Errorf("--socket %s: another program listens there", path), conn.Close())
		}
		_ = os.Remove(path) // else listening fails
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("--socket: %w", err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("--socket: %w", err), l.Close())
	}
	return l, nil
}

func (f *flags) listenTLS(cfg *Config) (err error) {
	if cfg.Token, err = readToken(f.token); err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	if len(cfg.Token) < minToken {
		return fmt.Errorf("--token-file %s: want at least %d characters, as from: openssl rand -hex 16", f.token, minToken)
	}
	read := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { // for each connection, so that a renewed one counts at once
		pair, _, err := keyfile.ReadKeyPair(f.certificate, f.key)
		return &pair, err
	}
	pair, err := read(nil)
	if err != nil {
		return fmt.Errorf("--tls-cert: %w", err)
	}
	cfg.Certificate = pair.Leaf
	cfg.Listener, err = tls.Listen("tcp", f.listen, &tls.Config{GetCertificate: read, MinVersion: tls.VersionTLS12})
	return err
}

// openBrowser opens a URL in the desktop's browser, if there is a desktop. It ignores failures, because the URL was also printed.
func openBrowser(ctx context.Context, url string) {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	} else if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") == "" {
		return
	}
	cmd := exec.CommandContext(ctx, program, url)
	_ = cmd.Run()
}
