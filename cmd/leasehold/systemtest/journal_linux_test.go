package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestJournalPriorities: where systemd's journal reads standard error each line says its priority; elsewhere, as in a file, none does.
func TestJournalPriorities(t *testing.T) {
	t.Parallel()
	binary, dir := clitest.Binary(t), t.TempDir()
	running := startCluster(t, 1).Nodes[0]
	c, err := localcluster.New(localcluster.Config{Binary: binary, Dir: dir, Nodes: 1, Set: []string{"bulk.data_timeout=10s"}}) // short enough for a warning
	errtest.Must(t, err)
	feeder, broken := filepath.Join(dir, "feed.yaml"), filepath.Join(dir, "broken.yaml")
	for file, text := range map[string]string{
		feeder: fmt.Sprintf("cluster: [%q]\nhttp: {listen: \"\"}\nsources: [{name: a, kea: {leases: %q}}]\n", running.GRPC, filepath.Join(dir, "none.csv")),
		broken: "name: a\n",
	} {
		errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
	}
	for name, tc := range map[string]struct {
		args []string
		want string // with a journal
	}{
		"server": {[]string{"server", "--config", c.Nodes[0].Config}, `(?m)^<4>time=.* level=WARN .*data_timeout`},
		"feed":   {[]string{"feed", "--config", feeder}, `(?m)^<6>time=.* level=INFO `},
		"error":  {[]string{"server", "--config", broken}, `(?m)^<3>leasehold: .*data_dir`},
	} {
		for _, journal := range []bool{true, false} {
			log, err := os.Create(filepath.Join(dir, fmt.Sprint(name, journal)))
			errtest.Must(t, err)
			defer log.Close()
			var st syscall.Stat_t
			errtest.Must(t, syscall.Fstat(int(log.Fd()), &st))
			stream := fmt.Sprintf("JOURNAL_STREAM=%d:%d", st.Dev, st.Ino)
			if !journal {
				stream += "0" // the journal reads what its parent wrote to, and not this
			}
			cmd := exec.Command(binary, tc.args...)
			cmd.Stderr, cmd.Env = log, append(os.Environ(), stream)
			errtest.Must(t, cmd.Start())
			said := func() string {
				b, err := os.ReadFile(log.Name())
				errtest.Must(t, err)
				return string(b)
			}
			pattern := regexp.MustCompile(tc.want)
			if !journal {
				pattern = regexp.MustCompile(regexp.MustCompile(`<\d>`).ReplaceAllString(tc.want, ""))
			}
			clitest.Until(t, clitest.Deadline(t, time.Minute), fmt.Sprintf("%s, journal %v, has said %v", name, journal, pattern), func() bool { return pattern.MatchString(said()) })
			cmd.Process.Signal(syscall.SIGTERM) // it may have ended by itself
			cmd.Wait()                          // how is of no interest here
			if all := regexp.MustCompile(`(?m)^<\d>`).FindAllString(said(), -1); journal != (len(all) > 0) {
				t.Errorf("%s, journal %v:\n%s", name, journal, said())
			}
		}
	}
}
