// Package hcloud is the provider.Driver for a Hetzner Cloud project, built on the official hcloud-go. It adds a budget for every
// HTTP call (including polls of actions), readable errors, retries while a server is locked, and listings that are either
// complete or an error. It never waits for machines, and waits for the API's actions only for some seconds.
//
// Protocol facts without another source are from https://docs.hetzner.cloud/reference/cloud.
package hcloud

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// DefaultURL is Hetzner's endpoint.
const DefaultURL = hcloud.Endpoint

// Options configures a Driver.
type Options struct {
	Token   string
	BaseURL string          // "": DefaultURL
	HTTP    *http.Client    // nil: a default client; set its Transport for a custom dialer
	Budget  provider.Budget // nil: a private MemoryBudget
	// PollInterval is the initial delay between polls of an action or a lock. The default is 1 s.
	PollInterval time.Duration
}

// Driver is the provider.Driver for one Cloud project.
type Driver struct {
	api          *hcloud.Client
	token        string
	pollInterval time.Duration
}

var _ provider.Driver = (*Driver)(nil)

// New returns a driver without connecting.
func New(o Options) *Driver {
	d := &Driver{token: strings.TrimSpace(o.Token), pollInterval: o.PollInterval}
	if d.pollInterval <= 0 {
		d.pollInterval = time.Second
	}
	if o.BaseURL == "" {
		o.BaseURL = DefaultURL
	}
	d.api = hcloud.NewClient(
		hcloud.WithApplication("talos-manager", ""),
		hcloud.WithToken(d.token),
		hcloud.WithEndpoint(o.BaseURL),
		hcloud.WithHTTPClient(withBudget(o.HTTP, o.Budget)),
		hcloud.WithPollOpts(hcloud.PollOpts{BackoffFunc: hcloud.ExponentialBackoffWithOpts(
			hcloud.ExponentialBackoffOpts{Base: d.pollInterval, Multiplier: 1.5, Cap: 5 * d.pollInterval})}),
		// hcloud-go would silently retry for a minute, even after a 429. Our caller retries instead, and reports that it does.
		hcloud.WithRetryOpts(hcloud.RetryOpts{MaxRetries: 0}),
	)
	return d
}

// Check implements provider.Driver.
func (d *Driver) Check(ctx context.Context) error {
	_, _, err := d.api.Server.List(ctx, hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{PerPage: 1}})
	return d.wrapError(ctx, err, "check the token")
}

// CheckWritable implements provider.WriteChecker. The API does not describe a token, so this sends an empty update to a
// server that cannot exist.
func (d *Driver) CheckWritable(ctx context.Context) error {
	_, _, err := d.api.Server.Update(ctx, &hcloud.Server{ID: 0}, hcloud.ServerUpdateOpts{})
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeInvalidInput) {
		return nil
	}
	return d.wrapError(ctx, err, "check the token")
}

// convertServer converts the API's server. Its IPv4 address, location and other fields may be absent.
func convertServer(s *hcloud.Server) provider.Server {
	p := provider.Server{
		ProviderID: strconv.FormatInt(s.ID, 10), Name: s.Name, Architecture: fleet.AMD64,
		Status: string(s.Status), Power: powerFromStatus(s.Status), Locked: s.Locked, RescueArmed: s.RescueEnabled, CreatedAt: s.Created,
		InNetwork: len(s.PrivateNet) > 0, Order: s.Labels[provider.OrderLabel], Manager: s.Labels[provider.ManagerLabel],
	}
	if s.ServerType != nil {
		p.Product = s.ServerType.Name
		if s.ServerType.Architecture == hcloud.ArchitectureARM {
			p.Architecture = fleet.ARM64
		}
	}

	if s.Image != nil && s.Image.Type == hcloud.ImageTypeSystem { // snapshots, backups and apps may hold anything
		p.Image = s.Image.Name
	}
	if s.Location != nil {
		p.Location = s.Location.Name
	}
	p.Protected = s.Protection.Delete

	if !s.PublicNet.IPv4.IsUnspecified() {
		p.IPv4 = s.PublicNet.IPv4.IP.String()
	}
	if s.PublicNet.IPv6.Network != nil {
		p.IPv6Net = s.PublicNet.IPv6.Network.String()
	}
	return p
}

// getServer fetches a server by its decimal ID.
func (d *Driver) getServer(ctx context.Context, id string) (*hcloud.Server, error) {
	n, err := strconv.ParseInt(id, 10, 64)
	if err != nil || n <= 0 {
		return nil, fleet.Errorf(fleet.Invalid, "%q is not a Cloud server ID", id)
	}
	s, _, err := d.api.Server.GetByID(ctx, n)
	if err != nil {
		return nil, d.wrapError(ctx, err, "read server %s", id)
	}
	if s == nil {
		return nil, fleet.Errorf(fleet.NotFound, "hcloud: the project has no server %s", id).
			WithHint("check at https://console.hetzner.cloud whether it was deleted or is in another project")
	}
	if s.ID != n {
		return nil, fleet.Errorf(fleet.Unavailable, "hcloud: read server %s: the response is about server %d", id, s.ID)
	}
	return s, nil
}

// Server implements provider.Driver.
func (d *Driver) Server(ctx context.Context, id string) (provider.Server, error) {
	s, err := d.getServer(ctx, id)
	if err != nil {
		return provider.Server{}, err
	}
	return convertServer(s), nil
}

// Rename implements provider.Driver.
func (d *Driver) Rename(ctx context.Context, id, name string) error {
	s, err := d.getServer(ctx, id)
	if err != nil || s.Name == name {
		return err
	}
	return d.retryWhileLocked(ctx, func() error {
		_, _, err := d.api.Server.Update(ctx, s, hcloud.ServerUpdateOpts{Name: name})
		return d.wrapError(ctx, err, "rename server %s to %q", id, name)
	})
}

// SetVSwitch implements provider.Driver.
func (d *Driver) SetVSwitch(_ context.Context, ids []string, _ string) ([]string, error) {
	return nil, fleet.Errorf(fleet.Invalid, "cloud server %s cannot be in a vSwitch", strings.Join(ids, ", ")).
		WithHint("attach it to a Cloud network that is connected to the vSwitch")
}

// ensureKey uploads the public key under name, unless the account has it. If another key has the name, it uses FallbackKeyName.
func (d *Driver) ensureKey(ctx context.Context, name string, key ssh.PublicKey) (*hcloud.SSHKey, error) {
	for _, name := range []string{name, provider.FallbackKeyName(name, key)} {
		existing, err := d.findKey(ctx, key)
		if existing != nil || err != nil {
			return existing, err
		}
		created, _, err := d.api.SSHKey.Create(ctx, hcloud.SSHKeyCreateOpts{
			Name: name, PublicKey: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))),
		})
		if err == nil {
			return created, nil
		}
		// Either the same key was uploaded concurrently, or another key has the name. Check again.
		if !hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) {
			return nil, d.wrapError(ctx, err, "upload the manager's SSH key")
		}
	}
	existing, err := d.findKey(ctx, key)
	if existing == nil && err == nil {
		return nil, fleet.Errorf(fleet.Invalid, "hcloud: upload the manager's SSH key: other keys have the names %q and %q", name, provider.FallbackKeyName(name, key)).
			WithHint("rename or delete one of them in the Hetzner Console")
	}
	return existing, err
}

// findKey returns the project's key with the same fingerprint, or nil.
func (d *Driver) findKey(ctx context.Context, key ssh.PublicKey) (*hcloud.SSHKey, error) {
	fingerprint := ssh.FingerprintLegacyMD5(key)
	keys, err := d.api.SSHKey.AllWithOpts(ctx, hcloud.SSHKeyListOpts{Fingerprint: fingerprint})
	if err != nil {
		return nil, d.wrapError(ctx, err, "look up the manager's SSH key")
	}
	i := slices.IndexFunc(keys, func(k *hcloud.SSHKey) bool { return k.Fingerprint == fingerprint })
	if i < 0 {
		return nil, nil
	}
	return keys[i], nil
}

// ArmRescue implements provider.Driver.
func (d *Driver) ArmRescue(ctx context.Context, id string, key ssh.PublicKey) (replaced string, err error) {
	ours, err := d.ensureKey(ctx, provider.KeyName, key)
	if err != nil {
		return "", err
	}
	s, err := d.getServer(ctx, id)
	if err != nil {
		return "", err
	}

	if s.RescueEnabled { // possibly with other keys than ours
		if err := d.disarm(ctx, s); err != nil {
			return "", err
		}
		replaced = "an earlier rescue system activation, whose keys the API does not report"
	}

	_, err = d.runAction(ctx, "enable rescue on server "+id, func() (*hcloud.Action, error) {
		r, _, err := d.api.Server.EnableRescue(ctx, s,
			hcloud.ServerEnableRescueOpts{Type: hcloud.ServerRescueTypeLinux64, SSHKeys: []*hcloud.SSHKey{ours}})
		return r.Action, err
	})
	return replaced, err
}

func (d *Driver) disarm(ctx context.Context, s *hcloud.Server) error {
	_, err := d.runAction(ctx, "disable rescue on server "+strconv.FormatInt(s.ID, 10), func() (*hcloud.Action, error) {
		a, _, err := d.api.Server.DisableRescue(ctx, s)
		return a, err
	})
	return err
}

// DisarmRescue implements provider.Driver. The API does not reveal which keys a server is armed with.
func (d *Driver) DisarmRescue(ctx context.Context, id string, _ ssh.PublicKey) error {
	s, err := d.getServer(ctx, id)
	if err != nil || !s.RescueEnabled {
		return err
	}
	return d.disarm(ctx, s)
}

// RescueArmed implements provider.Driver.
func (d *Driver) RescueArmed(ctx context.Context, id string) (bool, error) {
	s, err := d.getServer(ctx, id)
	if err != nil {
		return false, err
	}
	return s.RescueEnabled, nil
}

// RescueHostKeys implements provider.Driver: Hetzner stores none for Cloud servers.
func (d *Driver) RescueHostKeys(context.Context, string, time.Time) ([]string, error) {
	return nil, provider.ErrNoHostKeys
}

// runAction orders an action and waits some seconds for it to finish. accepted reports whether the API took the order,
// regardless of the outcome.
func (d *Driver) runAction(ctx context.Context, description string, order func() (*hcloud.Action, error)) (accepted bool, err error) {
	var action *hcloud.Action
	err = d.retryWhileLocked(ctx, func() (err error) {
		action, err = order()
		return d.wrapError(ctx, err, "%s", description)
	})
	if err != nil {
		return false, err
	}
	waitCtx, cancel := context.WithTimeout(ctx, 30*d.pollInterval)
	defer cancel()
	err = d.api.Action.WaitFor(waitCtx, action)
	if waitCtx.Err() != nil && ctx.Err() == nil {
		return true, fleet.Errorf(fleet.Conflict, "hcloud: %s: action %d is still running", description, action.ID).WithHint("check again")
	}
	return true, d.wrapError(ctx, err, "%s", description)
}
