package postgres

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestOldVersionGetsAWarning(t *testing.T) {
	for version, want := range map[int]bool{12: true, 13: true, 14: false} {
		if got := (&state{Version: version}).findWarning(); (got != "") != want {
			t.Errorf("version %d: got %q", version, got)
		}
	}
}

func TestPoolerIsNamed(t *testing.T) {
	err := new(Conn).explainRefusal(&pgconn.PgError{Code: "08P01", Message: "unsupported startup parameter: bytea_output"})
	if !strings.Contains(err.Error(), "PgBouncer") {
		t.Errorf("got %v", err)
	}
}

func TestNamesStandby(t *testing.T) {
	for setting, want := range map[string]bool{
		"": false, "standby": false, "leasehold2": false, "ANY 1 (a, b)": false,
		"*": true, "a,*": true, "FIRST 2 (a,*)": true, `"*"`: true, `ANY 1 (a, "Leasehold")`: true,
	} {
		if got := namesStandby(setting, "leasehold"); got != want {
			t.Errorf("%q: got %v", setting, got)
		}
	}
}
