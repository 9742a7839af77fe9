package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLocalNode: commands find the node of their machine by its configuration, even if only grpc.listen in it is right.
func TestLocalNode(t *testing.T) {
	for text, want := range map[string]Local{
		"": {GRPC: "127.0.0.1:5470", Leasequery: "[::1]:547", HTTP: "127.0.0.1:5473"},
		"leasequery: {listen: \"[::1]:6547\"}\nhttp: {listen: \"0.0.0.0:6473\"}\ngrpc: {listen: \"[::]:5470\"}\nnode: 7": {GRPC: "[::1]:5470", Leasequery: "[::1]:6547", HTTP: "127.0.0.1:6473"},
		"leasequery: {listen: [::1]:6547}": {},
		"http: {listen: \"\"}":             {GRPC: "127.0.0.1:5470", Leasequery: "[::1]:547"},
	} {
		file := filepath.Join(t.TempDir(), "leasehold.yaml")
		errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
		if got, err := LocalNode(file); got != want || (err == nil) != (want.GRPC != "") {
			t.Errorf("%q: %+v, %v, want %+v", text, got, err, want)
		}
	}
}
