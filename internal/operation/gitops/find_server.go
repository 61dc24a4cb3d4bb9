package gitops

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverFinder finds the server of a document.
type serverFinder struct {
	names     nameIndex
	addresses map[string]string // IDs by addressKey, or by IPv6 network
}

// addressKey returns the key for an address in serverFinder. As in manage.HasSSHAddress, the port counts only on a loopback address.
func addressKey(addr netip.AddrPort) string {
	if addr.Addr().IsLoopback() {
		return addr.String()
	}
	return addr.Addr().String()
}

func (f *serverFinder) addAddresses(s fleet.Server) {
	if addr, err := netip.ParseAddrPort(s.ProviderID); err == nil && s.Provider == fleet.Manual {
		f.addresses[addressKey(addr)] = s.ID
		return
	}
	f.addresses[s.IPv4], f.addresses[s.IPv6Net] = s.ID, s.ID
}

func (f *serverFinder) findAddress(addr netip.AddrPort) string {
	if id, found := f.addresses[addressKey(addr)]; found || addr.Addr().Is4() {
		return id
	}
	return f.addresses[netip.PrefixFrom(addr.Addr(), 64).Masked().String()]
}

// maxSuggestions limits the refusals that suggest a similar name, because each compares with all servers.
const maxSuggestions = 20

// findServer returns the server of a document. If the document has an address, it may add the server or change its address.
func (a *applier) findServer(ctx context.Context, f *serverFinder, doc fleetfile.Server) (fleet.Server, error) {
	if doc.Address == "" {
		if doc.HostKey+doc.Account+doc.Architecture != "" {
			return fleet.Server{}, fleet.Errorf(fleet.Invalid, "server %s has no address, so hostKey, account and architecture do not apply", doc.Name).
				WithHint("to select a server in a specific account, use name: ACCOUNT/NAME")
		}
		if len(a.refusals) > maxSuggestions && f.names.ids[doc.Name] == nil {
			return fleet.Server{}, fleetfile.AtField("name", unknownNameError("server", doc.Name, nil))
		}
		id, err := f.names.find("server", doc.Name)
		if f.names.ids[doc.Name] == nil && uuid.Validate(doc.Name) == nil {
			err = unknownNameError("server", doc.Name, nil).
				WithHint("the manager has not seen this UUID on any server: replace it with the server's name")
		}
		if err != nil && fleet.HintOf(err) == "" {
			err = fleet.Errorf(fleet.Invalid, "%w", err).WithHint("add its account, or its address if no account lists it. If it is new: %s", fleet.Command("server sync", ""))
		}
		if err != nil {
			return fleet.Server{}, fleetfile.AtField("name", err)
		}
		return a.after.servers[id], a.claim(kindServer, a.after.servers[id].Name, id)
	}

	wanted, addr, err := manage.BuildServer(field.Convert[client.NewServer](doc))
	if err != nil {
		return wanted, fleetfile.AtField("address", err)
	}

	id := f.findAddress(addr)
	if named := f.names.ids[doc.Name]; len(named) == 1 {
		s := a.after.servers[named[0]]
		if !manage.HasSSHAddress(s, addr) && (id != "" || s.Provider != fleet.Manual) {
			return s, fleetfile.AtField("address", fleet.Errorf(fleet.Invalid, "server %s is at %s, not at %s", s.Name, s.Address(), addr.Addr()).
				WithHint("correct the name or the address, or omit the address"))
		}
		id = s.ID
	}
	if id == "" {
		return a.addManualServer(ctx, f, wanted, doc)
	}

	s := a.after.servers[id]
	if s.Provider != fleet.Manual && doc.HostKey+doc.Account != "" {
		a.warn("address", fleet.Errorf(fleet.Invalid, "account %s lists this server as %s, so hostKey and account do not apply", a.after.accounts[s.AccountID].Name, s.Name))
	}
	if err := a.claim(kindServer, s.Name, id); err != nil || s.Provider != fleet.Manual {
		return s, err
	}
	return a.changeManualServer(f, s, wanted, doc)
}

func (a *applier) addManualServer(ctx context.Context, f *serverFinder, s fleet.Server, doc fleetfile.Server) (fleet.Server, error) {
	accountName := cmp.Or(doc.Account, fleet.ManualAccount)
	s.ID, s.Name, s.CreatedAt = fleet.NewID(), strings.TrimPrefix(doc.Name, accountName+"/"), a.m.Now()
	if err := fleet.CheckName("server", s.Name); err != nil {
		return s, fleetfile.AtField("name", err)
	}

	account, exists := findIn(a.after.accounts, func(account fleet.Account) bool { return account.Name == accountName })
	if exists && account.Provider != fleet.Manual {
		return s, fleetfile.AtField("account", fleet.Errorf(fleet.Invalid, "account %s lists no server at %s", account.Name, s.Address()).
			WithHint("correct the address, or specify an account with provider %s", fleet.Manual))
	}
	if !exists {
		account = fleet.Account{ID: fleet.NewID(), Name: accountName, Provider: fleet.Manual, CreatedAt: a.m.Now()}
		if err := a.addAccount(ctx, account); err != nil {
			return s, fleetfile.AtField("account", err)
		}
	}

	s.AccountID = account.ID
	a.after.servers[s.ID] = s
	a.after.addServerNames(f.names, s)
	f.addAddresses(s)
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		_, err := e.AddServer(ctx, s)
		return err
	})
	a.addEvent("server.add", "server", s.ID, "added "+s.Name+" at "+s.ProviderID)
	return s, a.claim(kindServer, s.Name, s.ID)
}

func (a *applier) changeManualServer(f *serverFinder, old, wanted fleet.Server, doc fleetfile.Server) (fleet.Server, error) {
	account := a.after.accounts[old.AccountID].Name
	if doc.Account != "" && doc.Account != account || doc.Architecture != "" && wanted.Architecture != old.Architecture {
		return old, fleet.Errorf(fleet.Invalid, "server %s is in account %s and has the architecture %s, which cannot change", old.Name, account, old.Architecture).
			WithHint("correct the file, or remove the server first: %s", fleet.Command("server remove", old.Ref()))
	}
	if !slices.Contains(f.names.names[old.ID], doc.Name) {
		a.warn("name", fleet.Errorf(fleet.Invalid, "the server at %s keeps its name %s: files cannot rename servers", old.Address(), old.Name))
	}
	if wanted.ProviderID == old.ProviderID && wanted.HostKey == old.HostKey {
		return old, nil
	}

	s := old
	s.ProviderID, s.IPv4, s.IPv6, s.HostKey = wanted.ProviderID, wanted.IPv4, wanted.IPv6, wanted.HostKey
	a.after.servers[s.ID] = s
	f.addAddresses(s)
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.SetManualAddress(ctx, s) })
	text := "moved " + s.Name + " from " + old.ProviderID + " to " + s.ProviderID
	if s.ProviderID == old.ProviderID {
		text = "changed the host key of " + s.Name
	}
	a.addEvent("server.move", "server", s.ID, text)
	return s, nil
}
