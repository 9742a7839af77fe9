package kea

// What this package has always exported, and has its place in a package of its own now.

import (
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrConfig is wrapped by every error about a Config that cannot work.
var ErrConfig = scan.ErrConfig

// LineError tells what is wrong with a line of a lease file.
type LineError = scan.LineError

// What can be wrong with a line; a LineError wraps one of these, or the error of whoever read the field.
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

// ConfigError tells what is wrong with a Kea configuration, and where.
type ConfigError = keaconfig.ConfigError

// ErrMeaning is wrapped when a configuration is well-formed and means nothing: a subnet without prefix, two of one id.
var ErrMeaning = keaconfig.ErrMeaning

// ErrOrphan is wrapped when Kea does not write the lease file that the source follows: what stands in it is of the past.
var ErrOrphan = keaconfig.ErrOrphan

// Errors of a configuration that is not JSON yet.
var (
	ErrComment = keaconfig.ErrComment
	ErrInclude = keaconfig.ErrInclude
)

// Place is a place in a file, from line 1 and column 1; columns count octets.
type Place = keaconfig.Place

// ReadConfig reads the links that a Kea configuration file describes. A shared network is one link of the prefixes of all its
// subnets, labelled "shared-network NAME"; any other subnet is one, labelled "subnet ID". A link's names are its subnets' ids, by
// which leases refer to it, and its relays the addresses under relay, of the network and of its subnets. Its pools are its subnets'
// pd-pools: delegated prefixes are not on the link and so are none of its prefixes. It is complete unless a relay may be known by an
// interface-id alone. Everything else is passed over. The error is a *ConfigError, or that of opening the file.
//
// A subnet without id, which Kea before 3.0 numbers itself, gives a link without that name, and a Warning. A link that the
// cluster does not take, because it is larger than a link may be, is left out, with a Warning.
//
// Of the DHCPv4 server each subnet is a link, also in a shared network, with its pools and without relays. The code is in package
// keaconfig; this name is for programs of others.
func ReadConfig(path string) ([]binding.Link, []Warning, error) { return keaconfig.ReadConfig(path) }

// Warning tells of a part of a configuration that is passed over.
type Warning = keaconfig.Warning

// ErrMissing tells that a lease in JSON lacks a member that no lease can do without.
var ErrMissing = record.ErrMissing

// CommandError tells that Kea, or what stands before it, did not do a command.
type CommandError = control.CommandError

// Control asks Kea by its command API. Any number of goroutines may use it.
type Control = control.Control

// ControlConfig says where Kea's command API is.
type ControlConfig = control.ControlConfig

// DefaultTimeout bounds the time that one command takes.
const DefaultTimeout = control.DefaultTimeout

// ErrReply is wrapped when an answer is not one of Kea's.
var ErrReply = control.ErrReply

// NewControl makes a Control, which asks a running Kea; it opens nothing. The error wraps ErrConfig. The code is in package
// control; this name is for programs of others.
func NewControl(config ControlConfig) (*Control, error) { return control.NewControl(config) }

// RecordError tells what is wrong with a lease in JSON.
type RecordError = control.RecordError

// Why a command was not done; a *CommandError is one of them.
var (
	ErrForbidden    = control.ErrForbidden
	ErrUnauthorized = control.ErrUnauthorized
	ErrUnsupported  = control.ErrUnsupported
)

// DefaultPoll is how often everything is read again with pages alone, which report no changes between.
const DefaultPoll = control.DefaultPoll

// ErrRotating is wrapped when the files of a set kept changing while they were opened.
var ErrRotating = leasefile.ErrRotating

// Totals is what the newest run of a Memfile found.
type Totals = leasefile.Totals
