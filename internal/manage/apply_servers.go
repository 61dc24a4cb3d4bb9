package manage

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverFinder finds the server of a document.
type serverFinder struct {
	names     nameIndex
	addresses map[string]string // IDs by addressKey, or by IPv6 network
}

// addressKey returns the key for an address in serverFinder. As in hasSSHAddress, the port counts only on a loopback address.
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

func (a *applier) stageServers(ctx context.Context, docs []fleetfile.Server) {
	finder := &serverFinder{names: a.after.serverNames(), addresses: map[string]string{}}
	for _, s := range a.after.servers {
		if s.MissingAt.IsZero() {
			finder.addAddresses(s)
		}
	}

	first := len(a.writes)
	stageEach(ctx, a, docs, func(ctx context.Context, doc fleetfile.Server) (string, error) {
		s, err := a.findServer(ctx, finder, doc)
		if err != nil {
			return "", err
		}
		return s.ID, a.stageServer(ctx, s, doc)
	})
	a.writes = slices.Insert(a.writes, first, fileWrite{do: a.releaseNames})

	a.checkPrivateAddresses()
}

// refuseRenamedClusters reports whether the files put all servers of a cluster that they lack into a new one. That would be another
// cluster with other secrets.
func (a *applier) refuseRenamedClusters(docs []fleetfile.Server) (refused bool) {
	names := a.after.serverNames()
	targets := map[string]string{} // names of clusters, by server ID
	for _, doc := range docs {
		if ids := names.ids[doc.Name]; len(ids) == 1 {
			targets[ids[0]] = doc.Cluster
		}
	}
	moves := map[string]map[string]bool{} // the targets of each cluster's servers
	for id, s := range a.before.servers {
		if from := s.Assignment.ClusterID; moves[from] == nil {
			moves[from] = map[string]bool{}
		}
		moves[s.Assignment.ClusterID][targets[id]] = true
	}

	for _, id := range slices.Sorted(maps.Keys(a.before.Clusters)) {
		if _, inFiles := a.sources[id]; inFiles || len(moves[id]) != 1 {
			continue
		}
		old := a.before.Clusters[id]
		if c, ok := a.findCluster(slices.Collect(maps.Keys(moves[id]))[0]); ok && a.before.Clusters[c.ID].ID == "" {
			refused = true
			a.refuse(a.sources[c.ID].At("name"), fleet.Errorf(fleet.Refused, "cluster %s is new, and has all servers of cluster %s: a cluster keeps its name", c.Name, old.Name).
				WithHint("call it %s. For a new cluster on the same servers, take them out of the old one first", old.Name))
		}
	}
	return refused
}

// findServer returns the server of a document. If the document has an address, it may add the server or change its address.
func (a *applier) findServer(ctx context.Context, f *serverFinder, doc fleetfile.Server) (fleet.Server, error) {
	if doc.Address == "" {
		if doc.HostKey+doc.Account+doc.Architecture != "" {
			return fleet.Server{}, fleet.Errorf(fleet.Invalid, "server %s has no address, so hostKey, account and architecture do not apply", doc.Name).
				WithHint("to name a server of one account, write name: ACCOUNT/NAME")
		}
		id, err := f.names.find("server", doc.Name)
		if err != nil && fleet.HintOf(err) == "" {
			err = fleet.Errorf(fleet.Invalid, "%w", err).WithHint("add its account, or its address if no account lists it. If it is new: %s", fleet.Command("server sync", ""))
		}
		if err != nil {
			return fleet.Server{}, atField("name", err)
		}
		return a.after.servers[id], a.claim(kindServer, a.after.servers[id].Name, id)
	}

	wanted, addr, err := newServer(field.Convert[client.NewServer](doc))
	if err != nil {
		return wanted, atField("address", err)
	}

	id := f.findAddress(addr)
	if named := f.names.ids[doc.Name]; len(named) == 1 && id != named[0] {
		s := a.after.servers[named[0]]
		if id != "" || s.Provider != fleet.Manual {
			return s, atField("address", fleet.Errorf(fleet.Invalid, "server %s is at %s, not at %s", s.Name, s.Address(), addr.Addr()).
				WithHint("correct the name or the address, or leave the address out"))
		}
		id = s.ID
	}
	if id == "" {
		return a.addManualServer(ctx, f, wanted, doc)
	}

	s := a.after.servers[id]
	if err := a.claim(kindServer, s.Name, id); err != nil || s.Provider != fleet.Manual {
		return s, err
	}
	return a.changeManualServer(f, s, wanted, doc)
}

func (a *applier) addManualServer(ctx context.Context, f *serverFinder, s fleet.Server, doc fleetfile.Server) (fleet.Server, error) {
	accountName := cmp.Or(doc.Account, fleet.ManualAccount)
	s.ID, s.Name, s.CreatedAt = fleet.NewID(), strings.TrimPrefix(doc.Name, accountName+"/"), a.m.Now()
	if err := fleet.CheckName("server", s.Name); err != nil {
		return s, atField("name", err)
	}

	account, exists := findIn(a.after.accounts, func(account fleet.Account) bool { return account.Name == accountName })
	if exists && account.Provider != fleet.Manual {
		return s, atField("account", fleet.Errorf(fleet.Invalid, "account %s lists no server at %s", account.Name, s.Address()).
			WithHint("correct the address, or name an account of provider %s", fleet.Manual))
	}
	if !exists {
		account = fleet.Account{ID: fleet.NewID(), Name: accountName, Provider: fleet.Manual, CreatedAt: a.m.Now()}
		if err := a.addAccount(ctx, account); err != nil {
			return s, atField("account", err)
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
		a.warn("name", fleet.Errorf(fleet.Invalid, "the server at %s keeps its name %s: files do not rename servers", old.Address(), old.Name))
	}
	if wanted.ProviderID == old.ProviderID && wanted.HostKey == old.HostKey {
		return old, nil
	}

	s := old
	s.ProviderID, s.IPv4, s.IPv6, s.HostKey = wanted.ProviderID, wanted.IPv4, wanted.IPv6, wanted.HostKey
	a.after.servers[s.ID] = s
	f.addAddresses(s)
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.SetManualAddress(ctx, s) })
	a.addEvent("server.move", "server", s.ID, "moved "+s.Name+" from "+old.ProviderID+" to "+s.ProviderID)
	return s, nil
}

func (a *applier) stageServer(ctx context.Context, s fleet.Server, doc fleetfile.Server) error {
	to, err := a.assignmentOf(s, doc)
	if err != nil {
		return err
	}
	if err := a.stageAssignment(ctx, s, to); err != nil {
		return err
	}
	if rest := field.Convert[fleet.Assignment](doc); !to.Assigned() && (rest != fleet.Assignment{} || doc.Config+doc.Schematic != "") {
		return fleet.Errorf(fleet.Invalid, "server %s has settings for a cluster, but no cluster", s.Name).WithHint("add the field cluster, or take the others out")
	}
	return a.stageLayer(doc.Name, fileLayer{fleet.ScopeServer, s.ID, ""}, doc.Layer)
}

// assignmentOf returns the assignment that a document describes. If it leaves out what an install has settled, that stays.
func (a *applier) assignmentOf(s fleet.Server, doc fleetfile.Server) (to fleet.Assignment, err error) {
	clusterID, err := a.clusterID("cluster", doc.Cluster)
	if err != nil || clusterID == "" {
		return to, err
	}
	configID, schematicID, err := a.configAndSchematicIDs(doc.Config, doc.Schematic)
	if err != nil {
		return to, err
	}

	installed := s.State != fleet.Known
	from, change := s.Assignment, field.Convert[client.AssignmentChange](doc)
	change.Cluster, change.Config, change.Schematic = &clusterID, &configID, &schematicID
	for _, f := range []struct {
		to            **string
		given, stored string
	}{
		{&change.Role, doc.Role, string(from.Role)},
		{&change.Hostname, doc.Hostname, from.Hostname},
		{&change.InstallDisk, doc.InstallDisk, from.InstallDisk},
		{&change.EphemeralDisk, doc.EphemeralDisk, from.EphemeralDisk},
	} {
		if *f.to = &f.given; f.given == "" && installed {
			*f.to = &f.stored
		}
	}
	change.PrivateIP, change.DiskPolicy = &doc.PrivateIP, &doc.DiskPolicy
	if to, err = applyAssignmentChange(a.after.Records, s, change); err != nil {
		return to, err
	}

	after := s
	after.Assignment = to
	if after.Hostname() == s.Hostname() && from.Assigned() {
		to.Hostname = from.Hostname
	}
	if doc.InstallDisk == from.InstallDisk || installed && after.InstallDisk() == s.InstallDisk() && s.InstallDisk() != "" { // an install stores the disk that a rule chose
		to.InstallDisk = from.InstallDisk
	}
	return to, nil
}

// stageAssignment checks and stages a server's assignment, which may be the zero one.
func (a *applier) stageAssignment(ctx context.Context, s fleet.Server, to fleet.Assignment) error {
	from, after := s.Assignment, s
	if to == from {
		return nil
	}
	after.Assignment = to

	running := s
	if s.IsUnadopted() && to.ClusterID != from.ClusterID {
		running.State = fleet.Configured
	}
	if err := checkNodeCanChange(running, after, a.before.Clusters[from.ClusterID]); err != nil {
		return err
	}
	if to.Assigned() {
		if err := checkAssignment(s, to, a.after.Clusters[to.ClusterID]); err != nil {
			return err
		}
	}
	if from.Assigned() {
		if err := cmp.Or(a.m.checkNotInstalling(ctx, s), a.m.checkControlPlaneRemoval(ctx, s, to, false)); err != nil {
			return err
		}
	}

	a.after.servers[s.ID] = after
	if !to.Assigned() { // its patches may be wrong in the next cluster
		a.after.SetContents(fleet.ScopeServer, s.ID, fleet.Contents{})
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		if !to.Assigned() {
			if _, err := e.SaveLayer(ctx, store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: s.ID, Verb: store.VerbDiscard, Actor: a.actor}); err != nil {
				return err
			}
		}
		_, err := a.m.writeAssignment(ctx, e, a.actor, s, to)
		return err
	})
	return nil
}

// pruneAssignment takes a server out of its cluster, and removes its patches.
func (a *applier) pruneAssignment(ctx context.Context, s fleet.Server) error {
	err := a.stageAssignment(ctx, s, fleet.Assignment{})
	if err == nil {
		a.after.SetContents(fleet.ScopeServer, s.ID, fleet.Contents{})
	}
	return err
}

// releaseNames frees the node names and private addresses that servers give up, so that others can take them in the same apply.
func (a *applier) releaseNames(ctx context.Context, e *store.Edit) error {
	for _, id := range slices.Sorted(maps.Keys(a.before.servers)) {
		old, s := a.before.servers[id], a.after.servers[id]
		from, to := old.Assignment, s.Assignment
		if !from.Assigned() || from.ClusterID == to.ClusterID && from.PrivateIP == to.PrivateIP && old.Hostname() == s.Hostname() {
			continue
		}
		from.Hostname, from.PrivateIP = id, ""
		if _, err := e.Assign(ctx, id, from); err != nil {
			return err
		}
	}
	return nil
}

// checkPrivateAddresses refuses a new private network that leaves out the address of a server.
func (a *applier) checkPrivateAddresses() {
	for _, id := range slices.Sorted(maps.Keys(a.after.servers)) {
		s := a.after.servers[id]
		c := a.after.Clusters[s.Assignment.ClusterID]
		if c.PrivateNetwork == a.before.Clusters[c.ID].PrivateNetwork || s.Assignment != a.before.servers[id].Assignment {
			continue
		}
		if err := checkPrivateIP(s, s.Assignment.PrivateIP, c); err != nil {
			a.refuse(a.sources[c.ID].At("privateNetwork"), err)
		}
	}
}
