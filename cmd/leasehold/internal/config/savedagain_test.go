package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestSavedAgain: however people and Windows save a configuration, it says the same.
func TestSavedAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "saved.yaml")
	for reference, load := range map[string]func() (any, []Problem, error){
		"reference.yaml":       func() (any, []Problem, error) { c, w, err := Load(path, nil); return c, w, err },
		"feederreference.yaml": func() (any, []Problem, error) { c, w, err := LoadFeeder(path, nil); return c, w, err },
	} {
		original, err := os.ReadFile(reference)
		errtest.Must(t, err)
		loaded := func(saved string) any {
			t.Helper()
			errtest.Must(t, os.WriteFile(path, []byte(saved), 0o600))
			c, warnings, err := load()
			if err != nil || len(warnings) > 0 {
				t.Errorf("%v, warnings %v", err, warnings)
			}
			return c
		}
		want := loaded(string(original))
		for how, saved := range leasetest.SavedAgain(string(original)) {
			if got := loaded(saved); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %s: %+v, want %+v", reference, how, got, want)
			}
		}
		for want, saved := range leasetest.Refused(string(original)) {
			errtest.Must(t, os.WriteFile(path, []byte(saved), 0o600))
			if _, _, err := load(); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", reference, err, want)
			}
		}
		errtest.Must(t, os.WriteFile(path, append([]byte("# caf\xe9\n"), original...), 0o600))
		if _, _, err := load(); err == nil || !strings.Contains(err.Error(), "line 1: "+text.ErrEncoding.Error()) {
			t.Errorf("%s in ISO 8859-1: %v", reference, err)
		}
	}
}
