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

// cookieName is the name of the session cookie. A browser gets this cookie when it opens the page's one-time URL.
const cookieName = "leasehold"

// desktopAuth controls access to a single user's page. It admits the first browser that opens the page's URL, which has a random path, and gives
// that browser a cookie. The cookie is limited to the random path, because browsers send a cookie to all ports of a host. So other programs on
// loopback do not get the cookie.
type desktopAuth struct {
	base    string // the random path of the page's URL, as "/RANDOM/"
	session string // the cookie's value

	mu    sync.Mutex
	used  bool   // a browser has already opened the URL
	spare string // a token that admits one more browser; empty if none was printed
}

func newDesktopAuth() *desktopAuth {
	return &desktopAuth{base: "/" + rand.Text() + "/", session: rand.Text()}
}

func constantTimeEqual(a, b string) bool {
	return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}

// admit reports whether a request for a path below d.base is allowed. After a refusal, spare is a new token that admits one more browser; the
// caller prints it. spare is empty if an unused token was already printed.
func (d *desktopAuth) admit(w http.ResponseWriter, r *http.Request) (ok bool, spare string) {
	if slices.ContainsFunc(r.CookiesNamed(cookieName), func(c *http.Cookie) bool { return constantTimeEqual(c.Value, d.session) }) {
		return true, ""
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !d.used || d.spare != "" && constantTimeEqual(r.URL.Query().Get("token"), d.spare):
		d.used, d.spare = true, ""
		http.SetCookie(w, &http.Cookie{Name: cookieName, Value: d.session, Path: d.base, HttpOnly: true, SameSite: http.SameSiteStrictMode})
		return true, ""
	case d.spare == "":
		d.spare = rand.Text()
		return false, d.spare
	}
	return false, ""
}

// isAllowedHost reports whether a request's Host header names this server. Without this check, a foreign site could point its own name to
// our address (DNS rebinding).
func (s *Server) isAllowedHost(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	return isLoopback(host) || slices.ContainsFunc(s.cfg.Hosts, func(h string) bool { return strings.EqualFold(h, host) }) ||
		s.cfg.Certificate != nil && s.cfg.Certificate.VerifyHostname(host) == nil
}

// admit checks whether a request is allowed. It returns the path of the requested page, and the user's name. If ok is false, admit has already
// sent the response.
func (s *Server) admit(w http.ResponseWriter, r *http.Request) (path, person string, ok bool) {
	path = strings.TrimLeft(r.URL.Path, "/")
	switch {
	case !s.isAllowedHost(r.Host):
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
		if person, password, _ := r.BasicAuth(); constantTimeEqual(password, s.cfg.Token) && person != "" {
			return path, strings.ToValidUTF8(person, "?"), true
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="Leasehold", charset="UTF-8"`)
		http.Error(w, "Sign in with your name, and the page's token as the password.", http.StatusUnauthorized)
	default:
		return s.admitDesktop(w, r, path)
	}
	return "", "", false
}

func (s *Server) admitDesktop(w http.ResponseWriter, r *http.Request, path string) (_, _ string, ok bool) {
	token, path, below := strings.Cut(path, "/")
	switch {
	case !constantTimeEqual("/"+token+"/", s.desktop.base):
		http.Error(w, "Open the address that leasehold has printed.", http.StatusForbidden)
	case !below: // links are relative
		http.Redirect(w, r, s.desktop.base, http.StatusFound)
	default:
		ok, spare := s.desktop.admit(w, r)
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
