package doctor

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/shell"
)

// addConfigFindings adds the warnings and the error from loading a configuration file as findings. It reports whether the configuration can be used for
// further checks.
func (e *examination) addConfigFindings(file string, warnings []config.Problem, err error) bool {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false
	case config.Denied(err): // the service runs as another user, and may be able to read the files
		e.addNotChecked(file, file, err.Error())
		return false
	case err != nil:
		e.add(diagnose.ConfigError, &diagnose.Finding{Subject: file, Title: file + " cannot be used", Evidence: err.Error()})
	}
	for _, w := range warnings {
		e.add(diagnose.ConfigWarning, &diagnose.Finding{Subject: file, Title: file + " has a doubtful setting", Evidence: w.String()})
	}
	e.checked = append(e.checked, file)
	return err == nil
}

// addNotRunning adds the finding that a configured service does not answer.
func (e *examination) addNotRunning(what, unit string, err error) {
	e.add(diagnose.NotRunning, &diagnose.Finding{Subject: unit, Title: "This machine's " + what + " does not run", Evidence: err.Error(),
		Commands: []string{shell.Command("systemctl start %s", unit), shell.Command("journalctl -u %s -n 20", unit)}})
}
