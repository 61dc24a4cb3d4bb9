// Package provider is the contract with companies that rent out servers: what a driver can do, and the call budgets that drivers
// share. It knows no particular provider; packages robot and hcloud do. Drivers make no decisions and never wait for machines:
// they make one call, retry what is safe to retry, and return.
package provider

import (
	"context"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Driver is the client for one account. Its errors are *fleet.Error of these kinds: Unauthorized and Forbidden (wrong or
// insufficient credentials; never retried), Exhausted (a BudgetError, see RetryAt), NotFound (no such server), Conflict (busy or
// locked; poll again), Unavailable (retry) and Invalid. A context's error is passed through.
type Driver interface {
	// Check verifies the credentials with the cheapest call. Its error explains what is wrong with them.
	Check(ctx context.Context) error
	// List reads everything the account has. It returns an error rather than a partial listing.
	List(ctx context.Context) (Listing, error)
	// Server fetches the current state of one server.
	Server(ctx context.Context, id string) (Server, error)
	// Rename sets a server's name at the provider. The Cloud returns Conflict if the project already has the name.
	Rename(ctx context.Context, id, name string) error
	// SetVSwitch moves dedicated servers into the vSwitch and out of all others; "" only removes them. A move takes Robot 10 to
	// 120 s, so each call starts what it can for all servers, returns the servers that are done, and fails with Conflict until
	// all are. Cloud servers return fleet.Invalid.
	SetVSwitch(ctx context.Context, ids []string, vswitch string) (done []string, err error)
	// ArmRescue makes the next boot enter the rescue system with our key, which it uploads as KeyName if necessary. It does not
	// reboot. It replaces an earlier activation, and describes that in replaced unless it was certainly ours. It returns ErrNoPowerControl
	// if the provider cannot arm anything.
	ArmRescue(ctx context.Context, id string, key ssh.PublicKey) (replaced string, err error)
	// DisarmRescue makes the next boot an ordinary one, unless the provider reports that the activation is for another key.
	DisarmRescue(ctx context.Context, id string, key ssh.PublicKey) error
	// RescueArmed reports whether the next boot enters the rescue system. Starting a boot uses up the activation.
	RescueArmed(ctx context.Context, id string) (bool, error)
	// RescueHostKeys returns the SHA-256 fingerprints ("SHA256:…", unpadded base64) of the rescue system that booted at or
	// after since. It returns no keys and no error while they are not published yet, and ErrNoHostKeys if the provider never
	// publishes any.
	RescueHostKeys(ctx context.Context, id string, since time.Time) ([]string, error)
	// Power reads the power state.
	Power(ctx context.Context, id string) (fleet.Power, error)
	// AvailableResets lists the resets that can be ordered for the server now, mildest first: only PowerOn if it is off, and
	// none if only a person can restart it. It returns Conflict while a restart would do harm: during a rebuild, migration or
	// creation.
	AvailableResets(ctx context.Context, id string) ([]Reset, error)
	// Reset orders a reset and returns once the provider has accepted it, without waiting for the boot. It returns
	// ErrNoPowerControl if only a person can restart the server, Refused while a technician works on it, and Conflict, without
	// ordering again, while an earlier order is in progress.
	Reset(ctx context.Context, id string, kind Reset) error
}

// Listing is everything in an account. It is complete except for the gaps that its fields name.
type Listing struct {
	Servers   []Server
	VSwitches []fleet.VSwitch // ProviderID, Name, VLAN
	// VSwitchesUnknown is set if the credentials may not read vSwitches, or no call was left for them. A vSwitch that is not
	// listed may then still exist.
	VSwitchesUnknown bool
	// UnreadVSwitches are the provider IDs of the vSwitches whose members were not read this time.
	UnreadVSwitches []string
	// Paged is set if the servers were read in several calls. A server that was moved into the account meanwhile may have pushed
	// another onto a page that was already read.
	Paged bool
}

// Server is a server as the provider describes it.
type Server struct {
	ProviderID   string
	Name         string
	Product      string
	Location     string
	Architecture fleet.Architecture
	Status       string
	Power        fleet.Power // PowerUnknown if the listing does not include it
	Locked       bool
	Protected    bool // against deletion
	Cancelled    bool
	IPv4         string // "" if none
	IPv6Net      string // "2001:db8::/64", "" if none
	VSwitch      string // provider id, "" if none or unknown
	InNetwork    bool   // attached to a private network of the Cloud
	RescueArmed  bool   // not included in a Robot listing
	CreatedAt    time.Time
	// Image is the stock image that was last installed on the server. It is "" for a custom or unknown image.
	Image string
	// Order and Manager are the values of OrderLabel and ManagerLabel, or "".
	Order, Manager string
}

// ErrNoHostKeys means that the provider does not publish the host keys of its rescue system. Callers trust the first key that
// they see, and pin it.
var ErrNoHostKeys = &fleet.Error{Kind: fleet.NotFound, Text: "the provider publishes no host keys"}
