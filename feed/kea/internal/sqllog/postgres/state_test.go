package postgres

import "testing"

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
