package app

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/hcloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider/manual"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/store"
)

// driverCache creates a driver for each account and reuses it until the credentials change.
type driverCache struct {
	store    *store.Store
	settings Settings
	http     *http.Client
	pace     float64
	logins   *robot.LoginTracker

	mu        sync.Mutex
	byAccount map[string]cachedDriver
}

type cachedDriver struct {
	account fleet.Account // the credentials that the driver uses
	driver  provider.Driver
}

// Driver returns the driver of a stored account. Its call budget is shared by all replicas.
func (d *driverCache) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	a, err := d.store.Account(ctx, accountID)
	if err != nil {
		return nil, err
	}
	if address, _ := d.apiURL(a.Provider); a.Address == "" && address != "" {
		if err := d.store.BindAccountAddress(ctx, a.ID, address); err != nil {
			return nil, err
		}
	}

	if err := d.checkAccountEndpoint(a); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()

	if cached, ok := d.byAccount[a.ID]; ok && cached.account.Token == a.Token && cached.account.User == a.User && cached.account.Password == a.Password {
		return cached.driver, nil
	}
	driver, err := d.newDriver(a, storeBudget{d.store, a.ID})
	if err != nil {
		return nil, err
	}
	d.byAccount[a.ID] = cachedDriver{a, driver}
	return driver, nil
}

// New returns a driver for credentials that are not stored yet. For a new account, its few calls are counted in memory.
func (d *driverCache) New(a fleet.Account) (provider.Driver, error) {
	if err := d.checkAccountEndpoint(a); err != nil {
		return nil, err
	}
	if a.ID != "" {
		return d.newDriver(a, storeBudget{d.store, a.ID})
	}
	return d.newDriver(a, &provider.MemoryBudget{})
}

// apiURL returns a provider's API address, or "" if it has none, and whether the address was set explicitly.
func (d *driverCache) apiURL(p fleet.Provider) (address string, set bool) {
	switch p {
	case fleet.HetznerCloud:
		return d.settings.CloudURL, d.settings.Explicit["cloud-url"]
	case fleet.HetznerRobot:
		return d.settings.RobotURL, d.settings.Explicit["robot-url"]
	}
	return "", false
}

// checkAccountEndpoint keeps credentials that were used elsewhere, such as at a simulator, from going to Hetzner by default.
// Three failed logins make Hetzner block this computer's address. An explicitly configured address is trusted.
func (d *driverCache) checkAccountEndpoint(a fleet.Account) error {
	to, set := d.apiURL(a.Provider)
	if a.Address == "" || a.Address == to || set {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "account %s was added at %s: refusing to send its credentials to %s", a.Name, a.Address, to).
		WithHint("if this is demo data, ignore this. If the credentials are for Hetzner, enter them again: %s. If the other URL is correct, set ROBOT_URL or HCLOUD_ENDPOINT", fleet.Command("account rotate", a.Name))
}

func (d *driverCache) newDriver(a fleet.Account, b provider.Budget) (provider.Driver, error) {
	pause := time.Duration(float64(time.Second) / d.pace)
	switch a.Provider {
	case fleet.HetznerCloud:
		return hcloud.New(hcloud.Options{Token: a.Token, BaseURL: d.settings.CloudURL, HTTP: d.http, Budget: b, PollInterval: pause}), nil
	case fleet.HetznerRobot:
		return robot.New(robot.Options{User: a.User, Password: a.Password, BaseURL: d.settings.RobotURL, HTTP: d.http, Budget: b, Logins: d.logins, ListVSwitchMembers: true, RetryInterval: 2 * pause}), nil
	case fleet.Manual:
		return manual.Driver{}, nil
	}
	return nil, fleet.Errorf(fleet.Invalid, "account %s: unknown provider %q", a.Name, a.Provider)
}

// storeBudget keeps one account's call budget in the store.
type storeBudget struct {
	store   *store.Store
	account string
}

// Take implements provider.Budget.
func (b storeBudget) Take(ctx context.Context, group string, l provider.Limit) (time.Time, error) {
	return b.store.TakeCall(ctx, b.account, group, l.Calls, l.Window, l.Refill, time.Now())
}

// SetRemaining implements provider.RemainingSetter.
func (b storeBudget) SetRemaining(ctx context.Context, group string, l provider.Limit, remaining int) error {
	used := time.Duration(l.Calls - remaining)
	return b.store.SetCallsRestoredAt(ctx, b.account, group, time.Now().Add(used*l.Window/time.Duration(l.Calls)))
}

// MarkExhausted implements provider.Budget.
func (b storeBudget) MarkExhausted(ctx context.Context, group string, until time.Time) error {
	return b.store.MarkCallsExhausted(ctx, b.account, group, until)
}
