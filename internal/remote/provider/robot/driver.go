package robot

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Driver is the provider.Driver for one Robot account.
type Driver struct {
	api         *Client
	listMembers bool
	memberReads memberReadTimes
}

var _ provider.Driver = (*Driver)(nil)

// New returns a driver without connecting.
func New(o Options) *Driver {
	return &Driver{api: NewClient(o), listMembers: o.ListVSwitchMembers}
}

// Check implements provider.Driver.
func (d *Driver) Check(ctx context.Context) error { return d.api.Check(ctx) }

// List implements provider.Driver. Without permission or budget for vSwitches, it lists none and sets VSwitchesUnknown.
func (d *Driver) List(ctx context.Context) (provider.Listing, error) {
	servers, err := d.api.Servers(ctx)
	if err != nil {
		return provider.Listing{}, err
	}
	l := provider.Listing{Servers: make([]provider.Server, len(servers))}
	for i, s := range servers {
		l.Servers[i] = s.toProvider()
	}

	if err := d.addVSwitches(ctx, &l); err != nil {
		return provider.Listing{}, err
	}
	return l, nil
}

func (s Server) toProvider() provider.Server {
	p := provider.Server{
		ProviderID: strconv.FormatInt(s.Number, 10), Name: s.Name, Product: s.Product, Location: s.DC,
		Architecture: fleet.AMD64, Status: s.Status, Power: fleet.PowerUnknown,
		Locked: s.Status != "ready", Cancelled: s.Cancelled,
	}
	if strings.HasPrefix(s.Product, "RX") { // Ampere Altra
		p.Architecture = fleet.ARM64
	}
	if s.IPv4 != nil {
		p.IPv4 = *s.IPv4
	}
	if s.IPv6Net != nil && *s.IPv6Net != "" {
		p.IPv6Net = fmt.Sprintf("%s/%d", *s.IPv6Net, s.prefixLength(*s.IPv6Net))
	}
	return p
}

// prefixLength returns the prefix length of one of the server's networks. It defaults to 64, which Robot hands out.
func (s Server) prefixLength(network string) int {
	for _, n := range s.Subnets {
		if n.IP == network {
			return int(n.Mask)
		}
	}
	return 64
}

// Server implements provider.Driver. Power and rescue state take separate calls, which have larger budgets.
func (d *Driver) Server(ctx context.Context, id string) (provider.Server, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return provider.Server{}, err
	}
	if err := d.takeSingleServerBudget(ctx); err != nil {
		return provider.Server{}, fmt.Errorf("read server %s: %w", id, err)
	}
	s, err := d.api.Server(ctx, n)
	if err != nil {
		return provider.Server{}, fmt.Errorf("read server %s: %w", id, err)
	}
	p := s.toProvider()
	if s.Reset {
		if p.Power, err = d.Power(ctx, id); err != nil {
			return provider.Server{}, err
		}
	}
	if s.Rescue {
		r, err := d.api.Rescue(ctx, n)
		if err != nil && !hasCode(err, "BOOT_NOT_AVAILABLE") {
			return provider.Server{}, fmt.Errorf("read boot settings of server %s: %w", id, err)
		}
		p.RescueArmed = r.Active
	}
	return p, nil
}

// Rename implements provider.Driver.
func (d *Driver) Rename(ctx context.Context, id, name string) error {
	n, err := parseServerNumber(id)
	if err != nil {
		return err
	}
	if err = d.takeSingleServerBudget(ctx); err == nil {
		err = d.api.Rename(ctx, n, name)
	}
	return wrapf(err, "rename server %s to %q", id, name)
}

// ensureKey uploads the public key under name, unless the account has it. If another key has the name, it uses FallbackKeyName.
func (d *Driver) ensureKey(ctx context.Context, name string, key ssh.PublicKey) error {
	have, err := d.api.HasKey(ctx, ssh.FingerprintLegacyMD5(key))
	if err != nil || have {
		return wrapf(err, "look up the manager's SSH key")
	}
	data := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	err = d.api.CreateKey(ctx, name, data)
	if !hasCode(err, "KEY_ALREADY_EXISTS") {
		return wrapf(err, "upload the manager's SSH key")
	}
	// Either the same key was uploaded concurrently, or another key has the name.
	if have, err := d.api.HasKey(ctx, ssh.FingerprintLegacyMD5(key)); err != nil || have {
		return wrapf(err, "look up the manager's SSH key")
	}
	return wrapf(d.api.CreateKey(ctx, provider.FallbackKeyName(name, key), data), "upload the manager's SSH key")
}

func parseServerNumber(id string) (int64, error) {
	n, err := strconv.ParseInt(id, 10, 64)
	if err != nil || n <= 0 {
		return 0, fleet.Errorf(fleet.Invalid, "%q is not a Robot server number", id)
	}
	return n, nil
}

// wrapf prefixes err with the attempted action. It returns nil for nil.
func wrapf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}
