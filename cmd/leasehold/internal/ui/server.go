package ui

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/internal/typed"
)

//go:embed assets
var assets embed.FS

// Config says which cluster a Server shows, and to whom. Without UserHeader and Token the page is for a single user on this machine.
type Config struct {
	Nodes       []string                          // gRPC addresses; the other members are learned from them
	Credentials func() (*mtls.Credentials, error) // called for each call, so that a renewed certificate counts; nil: clear text
	Listener    net.Listener                      // closed by Run
	History     string                            // the file of an archive; empty: none

	UserHeader  string            // a reverse proxy signs people in, and names them in this header
	Token       string            // people sign in with this password
	Certificate *x509.Certificate // the listener's certificate; its names are accepted as Host
	Hosts       []string          // more names that are accepted as Host

	Out io.Writer // gets further one-time addresses
	Log *slog.Logger
}

// Server serves the pages. Make one with New.
type Server struct {
	cfg      Config
	desktop  *desktopAuth
	cluster  *cluster
	template *template.Template
	ready    chan struct{}
}

// New makes a server. It starts nothing.
func New(cfg Config) *Server {
	t := template.New("page.html").Funcs(template.FuncMap{"word": stateWord, "split": strings.Split, "odd": func(i int) bool { return i%2 == 1 }})
	return &Server{cfg: cfg, desktop: newDesktopAuth(), cluster: newCluster(cfg), ready: make(chan struct{}), template: template.Must(t.ParseFS(assets, "assets/page.html"))}
}

// URL returns the address to open. For a single user's page, its path is the one-time token.
func (s *Server) URL() string {
	switch at := s.cfg.Listener.Addr().String(); {
	case s.cfg.UserHeader != "":
		return "unix:" + at
	case s.cfg.Token != "":
		return "https://" + at + "/"
	default:
		return "http://" + at + s.desktop.base
	}
}

// Ready is closed when Run serves.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	server := &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: 32 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug)}
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { s.cluster.run(ctx) })
	running.Go(func() {
		<-ctx.Done()
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if server.Shutdown(grace) != nil { // browsers keep connections that they never use
			_ = server.Close()
		}
	})
	close(s.ready)
	if err := server.Serve(s.cfg.Listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the page: %w", err)
	}
	return nil
}

// request is a request for a page.
type request struct {
	ctx    context.Context
	path   string // the page's name in the URL, without a leading slash
	query  url.Values
	person string
	view   *view
}

func (r *request) format() string { return r.query.Get("format") }

// at returns the time that the user has typed into the search form. An empty result means the present time.
func (r *request) at() string { return typed.Trim(r.query.Get("at")) }

// root returns the way up to the overview, from a missing page such as relays/x. Links are relative, because a proxy may add a prefix.
func (r *request) root() string { return strings.Repeat("../", strings.Count(r.path, "/")) }

// subject returns the parameters that say what the page is about: all that were given, without the format and the number of the page.
func (r *request) subject() url.Values {
	query := url.Values{}
	for key := range r.query {
		if v := r.query.Get(key); v != "" && key != "format" && key != "page" {
			query.Set(key, v)
		}
	}
	return query
}

// href returns the URL of this page with some query parameters changed. pairs has names and values in turn. An empty value removes the parameter.
func (r *request) href(pairs ...string) string {
	query := r.subject()
	for i := 0; i < len(pairs); i += 2 {
		if query.Set(pairs[i], pairs[i+1]); pairs[i+1] == "" {
			query.Del(pairs[i])
		}
	}
	return strings.TrimSuffix(r.root()+"./"+r.path+"?"+query.Encode(), "?")
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	path, person, ok := s.admit(w, r)
	if !ok {
		return
	}
	if path == "page.css" || path == "page.js" || path == "icon.svg" {
		http.ServeFileFS(w, r, assets, "assets/"+path)
		return
	}
	req := &request{ctx: r.Context(), path: path, query: r.URL.Query(), person: person}
	req.view = s.cluster.view(req.ctx)
	if err := s.write(w, req, s.build(req)); err != nil && r.Context().Err() == nil {
		s.cfg.Log.Warn("cannot send a page", "page", path, "error", err)
	}
}

// build makes the page that is asked for.
func (s *Server) build(r *request) *page {
	build, known := map[string]func(*request) *page{
		"": s.overviewPage, "findings": s.findingsPage, "events": s.eventsPage, "relays": s.relaysPage, "relay": s.relayPage,
		"links": s.linksPage, "link": s.linkPage, "sources": s.sourcesPage, "nodes": s.nodesPage, "search": s.searchPage, "client": s.searchPage, "rule": s.rulePage,
		"leases": s.relayLeasesPage,
	}[r.path]
	var p *page
	switch {
	case !known:
		p = &page{Verdict: newVerdict(unknown, "There is no such page", "Begin at the overview."), status: http.StatusNotFound}
	case r.view.overview == nil && r.path != "rule":
		if p = noAnswerPage(r.view.err); !refusesPage(r.view.err) {
			p.Verdict.Lead = "No node has answered since " + formatClockTime(r.view.since) + ". Whether relays get answers is not known."
		}
	default:
		p = build(r)
	}
	if r.format() == "csv" && p.export == nil && p.status == 0 {
		p = &page{Verdict: newVerdict(unknown, "This page has no CSV", "Only lists of the present can be exported. Each page has format=json."),
			Still: true, status: http.StatusUnprocessableEntity}
	}
	p.dropLinksTo(r)
	s.setFrame(r, p)
	return p
}

// write sends a page in the format that is asked for.
func (s *Server) write(w http.ResponseWriter, r *request, p *page) error {
	var body bytes.Buffer
	var err error
	switch kind, list := r.format(), p.export; {
	case kind == "json":
		w.Header().Set("Content-Type", "application/json")
		err = safejson.NewEncoder(&body).Encode(p)
	case kind == "csv" && list != nil:
		s.cfg.Log.Info("export", "page", r.path, "rows", len(list.Rows), "for", terminal.Text(r.person))
		w.Header().Set("Content-Type", "text/csv; charset=utf-8")
		w.Header().Set("Content-Disposition", `attachment; filename="leasehold-`+r.path+`.csv"`)
		err = list.writeCSV(&body)
	default:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		err = s.template.Execute(&body, p)
	}
	if err != nil {
		http.Error(w, "The page cannot be made.", http.StatusInternalServerError)
		return err
	}
	w.WriteHeader(cmp.Or(p.status, http.StatusOK))
	_, err = body.WriteTo(w)
	return err
}
