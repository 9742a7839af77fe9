package kea

// Released names whose code is in the internal packages.

import (
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrConfig is wrapped by every error about an invalid configuration of a source.
var ErrConfig = scan.ErrConfig

// LineError describes what is wrong with a line of a lease file.
type LineError = scan.LineError

// Errors in a line of a lease file. A LineError wraps one of these, or the error of the field's parser.
var (
	ErrAddress  = scan.ErrAddress
	ErrColumns  = scan.ErrColumns
	ErrDUID     = scan.ErrDUID
	ErrEscape   = scan.ErrEscape
	ErrHeader   = scan.ErrHeader
	ErrHostBits = scan.ErrHostBits
	ErrNumber   = scan.ErrNumber
	ErrRelays   = scan.ErrRelays
	ErrShared   = scan.ErrShared
	ErrTooLong  = scan.ErrTooLong
	ErrTorn     = scan.ErrTorn
)

// ConfigError describes an error in Kea's configuration, and its place.
type ConfigError = keaconfig.ConfigError

// ErrMeaning is wrapped when a configuration has valid syntax but invalid content, such as a subnet without a prefix, or two subnets with the
// same id.
var ErrMeaning = keaconfig.ErrMeaning

// ErrOrphan is wrapped when the source follows a lease file that Kea does not write. Such a file is out of date.
var ErrOrphan = keaconfig.ErrOrphan

// Errors in the comments and include directives of a configuration, which are Kea's extensions of JSON.
var (
	ErrComment = keaconfig.ErrComment
	ErrInclude = keaconfig.ErrInclude
)

// Place is a position in a file. Lines and columns count from 1; columns count octets.
type Place = keaconfig.Place

// ReadConfig reads the links that a Kea configuration file describes. A shared network is one link with the prefixes of all its subnets, labelled
// "shared-network NAME". Any other subnet is a link labelled "subnet ID". The error is a *ConfigError, or the error of opening the file.
//
// A link's names are the ids of its subnets; a lease refers to its link by such an id. The link's relays are the addresses under "relay" in the
// network and in its subnets. The link's pools are the pd-pools of its subnets. The pools are not included in the link's prefixes, because
// delegated prefixes are not on the link. Link.Complete is true unless Kea may identify a relay by an interface-id alone. The rest of the
// configuration is ignored.
//
// A subnet may have no id; Kea before 3.0 then assigns one. ReadConfig returns a Warning for such a subnet, and the link gets no name for it. A
// link that exceeds the cluster's size limits is skipped, with a Warning.
//
// For the DHCPv4 server, each subnet is a link with its pools and without relays, even if the subnet is in a shared network.
func ReadConfig(path string) ([]binding.Link, []Warning, error) { return keaconfig.ReadConfig(path) }

// Warning describes a part of a configuration that is skipped.
type Warning = keaconfig.Warning

// ErrMissing means that a lease in JSON lacks a required field.
var ErrMissing = record.ErrMissing

// CommandError means that Kea, or a proxy or control agent in front of it, has refused a command or failed to execute it.
type CommandError = control.CommandError

// Control is a client of Kea's command API. It is safe for concurrent use.
type Control = control.Control

// ControlConfig has the address, credentials and timeout for Kea's command API.
type ControlConfig = control.ControlConfig

// DefaultTimeout is the default time limit for one command.
const DefaultTimeout = control.DefaultTimeout

// ErrReply is wrapped when an answer does not have Kea's format.
var ErrReply = control.ErrReply

// NewControl returns a client of Kea's command API. It opens no connection. The error wraps ErrConfig.
func NewControl(config ControlConfig) (*Control, error) { return control.NewControl(config) }

// RecordError describes what is wrong with a lease in JSON.
type RecordError = scan.RecordError

// Reasons why Kea refuses a command. Compare a *CommandError with them by errors.Is.
var (
	ErrForbidden    = control.ErrForbidden
	ErrUnauthorized = control.ErrUnauthorized
	ErrUnsupported  = control.ErrUnsupported
)

// DefaultPoll is the default interval between resyncs if the command API is the source's only input. That API reports no changes between
// resyncs.
const DefaultPoll = control.DefaultPoll

// ErrRotating is wrapped when Kea kept rotating its lease files while they were being opened.
var ErrRotating = leasefile.ErrRotating

// Totals has the counters of the latest run of a Memfile.
type Totals = leasefile.Totals
