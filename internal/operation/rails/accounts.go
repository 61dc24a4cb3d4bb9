package rails

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func (c *converter) convertAccounts() {
	for _, key := range c.db.APIKeys {
		account, exists := c.findAccount(key)
		if !exists && key.Secret == "" {
			c.noteMissing("the API key %q is not imported: its secret cannot be decrypted", key.Name)
			continue
		}
		if !exists {
			account.Name = c.newAccountName(key)
		}
		c.accounts[key.ID] = account.Name

		listing := c.listing(key)
		if exists && (len(listing.Servers) == 0 || c.hasServers(account)) {
			continue
		}
		doc := fleetfile.Account{Header: c.header("account", account.Name, "api_keys", key.ID), Provider: string(key.Provider)}
		if key.Provider == fleet.HetznerRobot {
			doc.User, doc.Password.Text = key.Name, key.Secret
		} else {
			doc.Token.Text = key.Secret
		}
		c.Accounts, c.Listings[account.Name] = append(c.Accounts, doc), listing
	}
}

// findAccount returns the account that has a key's servers, or else its credentials.
func (c *converter) findAccount(key apiKey) (fleet.Account, bool) {
	var owner string
	for _, s := range c.db.Servers {
		if s.APIKeyID == key.ID {
			owner = cmp.Or(owner, c.have.servers[s.key()].AccountID)
		}
	}
	i := slices.IndexFunc(c.have.accounts, func(a fleet.Account) bool {
		if owner != "" {
			return a.ID == owner
		}
		return a.Provider == key.Provider && (a.User != "" && a.User == key.Name || a.Token != "" && a.Token == key.Secret)
	})
	if i < 0 {
		return fleet.Account{}, false
	}
	return c.have.accounts[i], true
}

func (c *converter) hasServers(account fleet.Account) bool {
	for _, s := range c.have.servers {
		if s.AccountID == account.ID {
			return true
		}
	}
	return false
}

// newAccountName prefers the name that the HETZNER_ variables give an account, so that they do not add it again.
func (c *converter) newAccountName(key apiKey) string {
	text := key.Name
	if key.Provider == fleet.HetznerRobot {
		text = "hetzner-robot"
	}
	name, _ := pickName(text, c.accounts, true, func(name string) (exists, same bool) {
		return slices.ContainsFunc(c.have.accounts, func(a fleet.Account) bool { return a.Name == name }), false
	})
	return name
}

// listing returns what an account listed at the application's last sync, and names its vSwitches.
func (c *converter) listing(key apiKey) (l provider.Listing) {
	for _, s := range c.db.Servers {
		if s.APIKeyID == key.ID {
			l.Servers = append(l.Servers, s.listed())
		}
	}
	for _, v := range c.db.VSwitches {
		if c.vSwitchOwner(v) == key.ID {
			l.VSwitches = append(l.VSwitches, fleet.VSwitch{ProviderID: fmt.Sprint(v.ID), Name: v.Name, VLAN: v.VLAN})
			c.vSwitches[v.ID] = fmt.Sprintf("%s/%d", c.accounts[key.ID], v.ID)
		}
	}
	return l
}

// vSwitchOwner returns the key of the servers in a vSwitch, or else the first for Robot. The application does not store it.
func (c *converter) vSwitchOwner(v vSwitch) (keyID int64) {
	if i := slices.IndexFunc(c.db.Servers, func(s server) bool { return s.VSwitchID == v.ID }); i >= 0 {
		return c.db.Servers[i].APIKeyID
	}
	if i := slices.IndexFunc(c.db.APIKeys, func(key apiKey) bool { return key.Provider == fleet.HetznerRobot }); i >= 0 {
		return c.db.APIKeys[i].ID
	}
	return 0
}

func (s server) listed() provider.Server {
	p := provider.Server{
		ProviderID: fmt.Sprint(s.ID), Name: s.Name, Product: s.Product, Location: s.DataCenter, Architecture: cmp.Or(s.Architecture, fleet.AMD64),
		Status: s.Status, Power: fleet.PowerUnknown, Cancelled: bool(s.Cancelled), IPv4: s.IP, IPv6Net: s.IPv6,
	}
	if s.IPv6 != "" && !strings.Contains(s.IPv6, "/") { // Robot leaves the length out
		p.IPv6Net += "/64"
	}
	if s.provider() == fleet.HetznerCloud { // fsn1-dc14 is in the location fsn1
		p.Location, _, _ = strings.Cut(s.DataCenter, "-")
	}
	if s.VSwitchID != 0 {
		p.VSwitch = fmt.Sprint(s.VSwitchID)
	}
	return p
}
