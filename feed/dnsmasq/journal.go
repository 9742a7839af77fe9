package dnsmasq

import (
	"bufio"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// journal stores what the agent knows about leases in addition to the lease file. Each line is a JSON entry, and the last entry of an address
// is valid. The journal is rewritten when it is opened, when most lines are obsolete, and after a failed write. A rewritten journal is synced
// before it replaces the old one. Appended lines are not synced. So after a crash of the machine, the leases of the last seconds lack their
// relay data until these clients get new leases.
type journal struct {
	path          string
	server        serverFacts
	writtenServer serverFacts // the value of server that was last written to the journal file
	file          *os.File
	lines         int
}

// serverFacts is the data about dnsmasq itself that the journal stores.
type serverFacts struct {
	duid     string
	keptOpen bool // whether the agent has seen dnsmasq itself write the lease file: a copy of writers.keptOpen
}

// entry is a line of the journal.
type entry struct {
	Server      string       `json:"server,omitempty"`    // dnsmasq's own DUID, valid from this line on
	KeptOpen    bool         `json:"kept_open,omitempty"` // written together with Server
	Address     netip.Addr   `json:"address"`
	Gone        bool         `json:"gone,omitempty"`
	Kind        binding.Kind `json:"kind,omitempty"`
	DUID        string       `json:"duid,omitempty"`
	IAID        uint32       `json:"iaid,omitempty"`
	Name        string       `json:"name,omitempty"`
	Expires     int64        `json:"expires,omitempty"`
	Transaction int64        `json:"transaction,omitempty"`
	Valid       uint32       `json:"valid,omitempty"`
	Guessed     bool         `json:"guessed,omitempty"`
	Relay       netip.Addr   `json:"relay,omitzero"`
	ClientID    []byte       `json:"client_id,omitempty"`
	Info        []byte       `json:"relay_agent_info,omitempty"`
	Vendor      string       `json:"vendor_class,omitempty"`
}

// openJournal opens the journal (Config.State), and returns the leases in it. It skips lines that cannot be read.
func openJournal(path string) (*journal, map[netip.Addr]lease, error) {
	m := &journal{path: path}
	leases, err := m.read()
	if err != nil {
		return nil, nil, err
	}
	return m, leases, m.rewrite(leases)
}

// Recall loads the state file (Config.State) of another agent, which may be running. It does not write to that file. This source then sends
// dnsmasq's leases with the relay data and times that the other agent has saved. Call Recall before Run.
func (s *Source) Recall(state string) error {
	if _, err := os.Stat(state); err != nil { // a missing file is an error here, unlike for the agent that owns the file
		return fmt.Errorf("read state file: %w", err)
	}
	leases, err := (&journal{path: state}).read()
	for a, l := range leases {
		s.known.missing[a] = missingLease{lease: l, kept: true} // not in known.leases: a lease that the file lacks must not end
	}
	return err
}

func (m *journal) read() (map[netip.Addr]lease, error) {
	leases := map[netip.Addr]lease{}
	f, err := os.Open(m.path)
	if errors.Is(err, fs.ErrNotExist) {
		return leases, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open state file: %w", err)
	}
	defer f.Close()
	lines := bufio.NewReaderSize(f, maxEvent)
	for long := false; ; {
		line, more, err := lines.ReadLine()
		switch {
		case errors.Is(err, io.EOF):
			return leases, nil
		case err != nil:
			return nil, fmt.Errorf("read state file: %w", err)
		case !long && !more:
			m.applyLine(line, leases)
		}
		long = more
	}
}

// applyLine applies one line of the journal to leases. It ignores a line that cannot be read.
func (m *journal) applyLine(line []byte, leases map[netip.Addr]lease) {
	var e entry
	if err := json.Unmarshal(line, &e); err != nil {
		return
	}
	duid, err := hex.DecodeString(e.DUID)
	m.server = cmp.Or(serverFacts{e.Server, e.KeptOpen}, m.server)
	switch {
	case err != nil || !e.Address.IsValid() || len(duid) > binding.MaxDUID || e.Kind > binding.TA:
	case e.Gone:
		delete(leases, e.Address)
	case len(duid) > 0 && e.Valid > 0:
		leases[e.Address] = lease{address: e.Address, kind: e.Kind, duid: string(duid), iaid: e.IAID, name: e.Name, expires: e.Expires,
			transaction: e.Transaction, valid: e.Valid, guessed: e.Guessed, relay: e.Relay, clientID: string(e.ClientID), info: string(e.Info), vendor: e.Vendor}
	}
}

// close closes the journal's file, if it is open.
func (m *journal) close() error {
	if m == nil || m.file == nil {
		return nil
	}
	err := m.file.Close()
	m.file = nil
	return err
}

// rewrite replaces the journal with a new one that has the given leases.
func (m *journal) rewrite(leases map[netip.Addr]lease) error {
	if err := m.close(); err != nil {
		return fmt.Errorf("close state file: %w", err)
	}
	next, err := os.OpenFile(m.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o640)
	if err != nil {
		return fmt.Errorf("create state file: %w", err)
	}
	w := bufio.NewWriter(next)
	m.writtenServer = serverFacts{}
	for _, a := range slices.SortedFunc(maps.Keys(leases), netip.Addr.Compare) {
		l := leases[a]
		line, err := m.encode(entryOf(&l))
		if err == nil {
			_, err = w.Write(append(line, '\n'))
		}
		if err != nil {
			return errors.Join(fmt.Errorf("write state file: %w", err), next.Close())
		}
	}
	if err := errors.Join(w.Flush(), next.Sync()); err != nil {
		return errors.Join(fmt.Errorf("write state file: %w", err), next.Close())
	}
	if err := os.Rename(next.Name(), m.path); err != nil {
		return errors.Join(fmt.Errorf("replace state file: %w", err), next.Close())
	}
	m.file, m.lines = next, len(leases)
	return nil
}

// encode returns the journal line for e. It adds the server's facts if they have changed since the previous line.
func (m *journal) encode(e entry) ([]byte, error) {
	if m.server != m.writtenServer {
		e.Server, e.KeptOpen, m.writtenServer = m.server.duid, m.server.keptOpen, m.server
	}
	return json.Marshal(&e)
}

func entryOf(l *lease) entry {
	return entry{Address: l.address, Kind: l.kind, DUID: hex.EncodeToString([]byte(l.duid)), IAID: l.iaid, Name: l.name, Expires: l.expires,
		Transaction: l.transaction, Valid: l.valid, Guessed: l.guessed, Relay: l.relay, ClientID: []byte(l.clientID), Info: []byte(l.info), Vendor: l.vendor}
}

// add appends e to the journal. all has the current leases, in case the journal must be rewritten first.
func (m *journal) add(e entry, all map[netip.Addr]lease) error {
	if m.file == nil || m.lines > 1024+2*len(all) {
		if err := m.rewrite(all); err != nil {
			return err
		}
	}
	line, err := m.encode(e)
	if err != nil {
		return fmt.Errorf("encode for state file: %w", err)
	}
	m.lines++
	if _, err := m.file.Write(append(line, '\n')); err != nil {
		// A line after a partial line would be unreadable too. Closing the file makes the next call rewrite the journal.
		return fmt.Errorf("write state file: %w", errors.Join(err, m.close()))
	}
	return nil
}
