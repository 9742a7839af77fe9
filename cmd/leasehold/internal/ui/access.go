package ui

import (
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// cookieName is the cookie of a browser that has used the one-time address.
const cookieName = "leasehold"

// desk lets in the browser that first opens the page's address. Cookies ignore ports, so the cookie is bound to the random path of that
// address: other programs on loopback do not get it.
type desk struct {
	base    string // "/RANDOM/"
	session string // the cookie's value

	mu    sync.Mutex
	used  bool   // the address has been opened
	spare string // lets one more browser in; empty: none was printed
}

func newDesk() *desk { return &desk{base: "/" + rand.Text() + "/", session: rand.Text()} }

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// admit reports whether a request below base may pass. If not, spare is a new token to print, or empty if one is printed already.
func (d *desk) admit(w http.ResponseWriter, r *http.Request) (ok bool, spare string) {
	if slices.ContainsFunc(r.CookiesNamed(cookieName), func(c *http.Cookie) bool { return equal(c.Value, d.session) }) {
		return true, ""
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !d.used || d.spare != "" && equal(r.URL.Query().Get("token"), d.spare):
		d.used, d.spare = true, ""
		http.SetCookie(w, &http.Cookie{Name: cookieName, Value: d.session, Path: d.base, HttpOnly: true, SameSite: http.SameSiteStrictMode})
		return true, ""
	case d.spare == "":
		d.spare = rand.Text()
		return false, d.spare
	}
	return false, ""
}

// knownHost reports whether the page is meant by a request's Host. Else a foreign site could give its own name our address (DNS rebinding).
func (s *Server) knownHost(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	return isLoopback(host) || slices.ContainsFunc(s.cfg.Hosts, func(h string) bool { return strings.EqualFold(h, host) }) ||
		s.cfg.Certificate != nil && s.cfg.Certificate.VerifyHostname(host) == nil
}

// admit returns which page a request asks for, and for whom. If ok is false, it has answered with a refusal.
func (s *Server) admit(w http.ResponseWriter, r *http.Request) (path, person string, ok bool) {
	path = strings.TrimLeft(r.URL.Path, "/")
	switch {
	case !s.knownHost(r.Host):
		http.Error(w, "This page does not answer under that name. To allow it, start leasehold ui with --host.", http.StatusMisdirectedRequest)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "This page changes nothing.", http.StatusMethodNotAllowed)
	case s.cfg.UserHeader != "":
		if person = r.Header.Get(s.cfg.UserHeader); person != "" {
			return path, strings.ToValidUTF8(person, "?"), true
		}
		http.Error(w, "The reverse proxy has not named you in the header "+s.cfg.UserHeader+".", http.StatusForbidden)
	case s.cfg.Token != "":
		if person, password, _ := r.BasicAuth(); equal(password, s.cfg.Token) && person != "" {
			return path, strings.ToValidUTF8(person, "?"), true
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="Leasehold", charset="UTF-8"`)
		http.Error(w, "Sign in with your name, and the page's token as the password.", http.StatusUnauthorized)
	default:
		return s.admitAtDesk(w, r, path)
	}
	return "", "", false
}

func (s *Server) admitAtDesk(w http.ResponseWriter, r *http.Request, path string) (_, _ string, ok bool) {
	token, path, below := strings.Cut(path, "/")
	switch {
	case !equal("/"+token+"/", s.desk.base):
		http.Error(w, "Open the address that leasehold has printed.", http.StatusForbidden)
	case !below: // links are relative
		http.Redirect(w, r, s.desk.base, http.StatusFound)
	default:
		ok, spare := s.desk.admit(w, r)
		if ok {
			return strings.TrimLeft(path, "/"), "", true
		}
		if spare != "" {
			fmt.Fprintf(s.cfg.Out, "for another browser: %s?token=%s\n", s.URL(), spare)
		}
		http.Error(w, "This address works in one browser, and has been used. leasehold has printed another in its terminal.", http.StatusForbidden)
	}
	return "", "", false
}
