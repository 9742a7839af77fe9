package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestDeniedGoesByTheCause(t *testing.T) {
	denied := fmt.Errorf("read: %w", &fs.PathError{Op: "open", Path: "key", Err: syscall.EACCES})
	for _, tc := range []struct {
		cause any
		want  bool
	}{{denied, true}, {&Error{denied: true}, true}, {fs.ErrNotExist, false}, {denied.Error(), false}} {
		_, _, err := parse("node.yaml", nil, nil, Client{}, func(c *checker, _ *Client) { c.errorf("tls.key", "%v", tc.cause) })
		if Denied(err) != tc.want || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%T: Denied(%v) = %v", tc.cause, err, !tc.want)
		}
	}
	if !Denied(denied) || Denied(nil) {
		t.Error("wrong for an error of reading the file itself, or for nil")
	}
}

func TestDeniedFilesOfANode(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root may read every file")
	}
	dir := t.TempDir()
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "secret"), nil, 0))
	for _, text := range []string{
		"gossip: {keys: secret}",
		"cluster: {first_policy: secret}",
		"cluster: {tls: {mode: required, certificate: secret, key: secret, ca: secret}}",
		"tls: {mode: required, certificate: secret, key: secret, requestor_ca: secret}",
	} {
		if _, _, err := Parse(filepath.Join(dir, "node.yaml"), []byte("name: a\ndata_dir: /d\n"+text), nil); !Denied(err) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
