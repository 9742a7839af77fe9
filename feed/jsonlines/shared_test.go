package jsonlines

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLeaseOfANetwork: the cluster gets the lease that was renewed last, in whatever order the lines come, and when that ends, the one before.
func TestLeaseOfANetwork(t *testing.T) {
	line := func(prefix string, age, valid int) string {
		return fmt.Sprintf(`{"prefix":"2001:db8:1:%s::/56","duid":"0003","iaid":1,"valid":%d,"age_seconds":%d}`+"\n", prefix, valid, age)
	}
	end := func(prefix string) string { return `{"change":"end","prefix":"2001:db8:1:` + prefix + `::/56"}` + "\n" }
	lease := func(age int) string {
		return fmt.Sprintf("lease 2001:db8:1:: age %d stamp %d", age*1000, 946684800-age)
	}
	for name, tc := range map[string]struct {
		in   string
		want []string
	}{
		"the newer one ends":            {line("0", 9, 60) + line("10", 5, 60) + end("10"), []string{lease(9), lease(5), "end 2001:db8:1:: age 0", lease(9)}},
		"the older one comes later":     {line("10", 5, 60) + line("20", 9, 60) + end("20") + end("10"), []string{lease(5), "end 2001:db8:1:: age 0"}},
		"the end names the network":     {line("10", 5, 60) + end("0"), []string{lease(5), "end 2001:db8:1:: age 0"}},
		"an old one has run out":        {line("0", 9, 60) + line("10", 99, 60), []string{lease(9)}},
		"a full statement has only one": {`{"change":"begin"}` + "\n" + line("10", 5, 60) + line("20", 9, 60) + `{"change":"complete"}`, []string{"begin false", lease(5), "complete"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t, Config{Input: strings.NewReader(tc.in)})
			if lines := strings.Count(strings.TrimSpace(tc.in), "\n") + 1; r.err != nil || !slices.Equal(r.book.said, tc.want) || r.acked[len(r.acked)-1] != lines {
				t.Errorf("%s: stated\n%s\nwant\n%s\nacknowledged %v of %d; %v", name, strings.Join(r.book.said, "\n"), strings.Join(tc.want, "\n"), r.acked, lines, r.err)
			}
		})
	}
}

// TestNewerLeaseRunsOut: no line tells that, and the cluster gets the older one at once.
func TestNewerLeaseRunsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, script := io.Pipe()
		s, b := New(Config{Input: in}), &book{}
		defer s.Close()
		go func() {
			defer script.Close()
			fmt.Fprint(script, `{"prefix":"2001:db8:1::/56","duid":"0003","iaid":1,"valid":600,"age_seconds":9}`+"\n"+`{"prefix":"2001:db8:1:10::/56","duid":"0004","iaid":1,"valid":60}`+"\n")
			<-time.After(time.Minute)
			fmt.Fprint(script, leaseLine(1, ""))
		}()
		errtest.Must(t, s.Run(t.Context(), b))
		wantSaid(t, b.said, "lease 2001:db8:1:: age 9000 stamp 946684791", "lease 2001:db8:1:: age 0 stamp 946684800", "lease 2001:db8:1:: age 69000 stamp 946684791",
			"lease 2001:db8::1 age 0 stamp 946684860")
	})
}

// TestSessionLostWhileALeaseTakesAnothersPlace: the line that was read then, and what follows from it, are stated in the next session.
func TestSessionLostWhileALeaseTakesAnothersPlace(t *testing.T) {
	lease := func(prefix string, age, valid int) string {
		return fmt.Sprintf(`{"prefix":"2001:db8:1:%s::/56","duid":"0003","iaid":1,"valid":%d,"age_seconds":%d}`+"\n", prefix, valid, age)
	}
	for name, tc := range map[string]struct {
		valid int // of the newer lease
		line  string
		want  []string
	}{
		"the newer one has run out": {60, leaseLine(1, ""), []string{"lease 2001:db8:1:: age 69000 stamp 946684791", "lease 2001:db8::1 age 0 stamp 946684860"}},
		"the newer one ends":        {600, `{"change":"end","prefix":"2001:db8:1:10::/56"}` + "\n", []string{"end 2001:db8:1:: age 0", "lease 2001:db8:1:: age 69000 stamp 946684791"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			in, script := io.Pipe()
			first, second := &book{}, &book{}
			var acked int
			s := New(Config{Input: in, Acknowledged: func(line int) { acked = line }})
			defer s.Close()
			go func() {
				defer script.Close()
				fmt.Fprint(script, lease("0", 9, 600)+lease("10", 0, tc.valid))
				<-time.After(time.Minute)
				first.lost = true
				fmt.Fprint(script, tc.line)
			}()
			if err := s.Run(t.Context(), first); !errors.Is(err, errSessionLost) {
				t.Fatal(err)
			}
			errtest.Must(t, s.Run(t.Context(), second))
			if !slices.Equal(second.said, tc.want) || acked < 3 {
				t.Errorf("%s: stated in the next session\n%s\nwant\n%s\nacknowledged %d", name, strings.Join(second.said, "\n"), strings.Join(tc.want, "\n"), acked)
			}
		})
	}
}
