package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Addresses move between servers, so a machine's identity is verified right before any irreversible action:
//
//	                  Cloud server  dedicated             added by hand
//	rescue system     its number    host keys from Robot  the given host key, else the first one
//	maintenance mode  its number, and for all: UUID, network cards and disks (CheckSameMachine)
//	node              its number    UUID (verifyNode)     UUID

// CheckSerial refuses a machine that does not report the id of a Cloud server as its SMBIOS serial number. Other servers pass.
// Source: cloud-init's DataSourceHetzner.py, which makes the same comparison.
func CheckSerial(s fleet.Server, serial string) error {
	switch {
	case s.Provider != fleet.HetznerCloud || serial == s.ProviderID:
		return nil
	case serial == "":
		return fleet.Errorf(fleet.Refused, "the machine at %s does not report its server number, so it may not be Cloud server %s (%s)", s.Address(), s.Name, s.ProviderID).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
			WithHint("nothing was changed on it. Check which server has this address; if it is this one, tell Hetzner that its SMBIOS serial number is empty")
	}
	return fleet.Errorf(fleet.Refused, "the machine at %s is not server %s: its number is %s, not %s", s.Address(), s.Name, serial, s.ProviderID).
		WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
		WithHint("nothing was changed on it. The address may have moved: %s, then try again", fleet.Command("server sync", ""))
}

// verifyNode returns an error if identity belongs to another machine than s.
func (r *Runner) verifyNode(ctx context.Context, s fleet.Server, identity talos.Identity) error {
	if s.Provider == fleet.HetznerCloud {
		return CheckSerial(s, identity.Serial)
	}
	uuid := cmp.Or(s.NodeUUID(), s.LastNodeUUID)
	if uuid == "" || strings.EqualFold(uuid, identity.UUID) {
		return nil
	}

	// A new mainboard changes the UUID. The name alone is not enough, because a successor may have taken it over.
	owners, err := r.Store.ServersByUUID(rights.Unscoped(ctx), identity.UUID)
	if err != nil {
		return err
	}
	taken := slices.ContainsFunc(owners, func(other fleet.Server) bool { return other.ID != s.ID })
	if name, _, _ := strings.Cut(s.Hostname(), "."); !taken && (identity.Hostname == name || identity.Hostname == s.Hostname()) {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "a different node responds at %s: %s with UUID %s, not %s with UUID %s", s.Address(), identity.Hostname, identity.UUID, s.Hostname(), uuid).
		WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).WithHint("nothing was changed on it. Check which server has this address")
}

// dialerFor returns dial, or a dialer that fails if s is a deleted Cloud server whose address another server has
// now. A new node of the same cluster would accept our certificate, and the deleted node would look healthy.
func (r *Runner) dialerFor(ctx context.Context, s fleet.Server, dial talos.Dialer) talos.Dialer {
	if s.Provider != fleet.HetznerCloud || s.MissingAt.IsZero() {
		return dial
	}
	owners, err := r.Store.OtherOwnersOfAddress(rights.Unscoped(ctx), s)
	if err == nil && len(owners) == 0 {
		return dial
	}
	return func(context.Context, string, string) (net.Conn, error) {
		return nil, cmp.Or(err, fmt.Errorf("%s was deleted, and another server has its address now", s.Name))
	}
}

// CheckSameMachine returns an error listing the differences if found does not match the server's recorded hardware.
func CheckSameMachine(s fleet.Server, found fleet.Facts) error {
	var differs []string
	if found.UUID != s.NodeUUID() {
		differs = append(differs, fmt.Sprintf("its UUID is %s, not %s", found.UUID, s.NodeUUID()))
	}
	for _, mac := range missingMACs(s.Facts.NICs, found.NICs) {
		differs = append(differs, "it has no network interface "+mac)
	}
	for _, d := range s.Facts.Disks {
		if !slices.ContainsFunc(found.Disks, func(e fleet.Disk) bool { return isSameDisk(d, e) }) {
			differs = append(differs, fmt.Sprintf("it has no disk %s (serial number %s)", d.ID(), d.Serial))
		}
	}
	if len(differs) == 0 {
		return CheckSerial(s, found.Serial)
	}
	return fleet.Errorf(fleet.Refused, "the machine at %s is not server %s: %s", s.Address(), s.Name, strings.Join(differs, "; ")).
		WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
		WithHint("nothing was sent to it. Check which server has this address. If the server was repaired, inspect its hardware again: %s", fleet.Command("server rescue", s.Ref()))
}

// missingMACs returns the MAC addresses in want that are not in have. Locally administered addresses (second bit of the first
// byte) may belong to bridges, so they count only if no address matches at all.
func missingMACs(want, have []fleet.NIC) []string {
	var unmatched, missing []string
	for _, n := range want {
		mac, err := net.ParseMAC(n.MAC)
		if err != nil {
			continue
		}
		unmatched = append(unmatched, n.MAC)
		if slices.ContainsFunc(have, func(h fleet.NIC) bool { return strings.EqualFold(h.MAC, n.MAC) }) {
			unmatched = unmatched[:len(unmatched)-1]
		} else if mac[0]&2 == 0 {
			missing = append(missing, n.MAC)
		}
	}
	if len(unmatched) == len(want) {
		return unmatched
	}
	return missing
}

// isSameDisk compares a disk as the rescue system and as Talos see it. Talos has no serial number for many disks, and identifies a
// disk without a WWN by model and serial number (t10.…).
func isSameDisk(rescue, talos fleet.Disk) bool {
	switch {
	case rescue.SizeBytes != talos.SizeBytes:
		return false
	case rescue.WWID != "" && talos.WWID != "" && !strings.HasPrefix(talos.WWID, "t10."):
		return rescue.WWID == talos.WWID
	case rescue.Serial != "" && talos.Serial != "":
		return rescue.Serial == talos.Serial
	case rescue.Serial != "" && talos.WWID != "":
		return strings.Contains(talos.WWID, rescue.Serial)
	}
	return true // the size is all that both know
}

// HashConfigCode returns the hash under which a one-time code is stored.
func HashConfigCode(code string) string {
	sum := sha256.Sum256([]byte(code))
	return hex.EncodeToString(sum[:])
}
