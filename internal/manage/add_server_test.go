package manage_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const hostKey = "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"

func TestAServerIsAddedByAddress(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-1", Address: "192.0.2.10:2222", HostKey: hostKey}))(t)
	kept := ok(l.Store.Server(t.Context(), "db-1"))(t)
	if kept.ID != s.ID || kept.Provider != fleet.Manual || kept.ProviderID != "192.0.2.10:2222" || kept.Address() != "192.0.2.10" || kept.SSHPort() != 2222 ||
		kept.HostKey != hostKey || kept.State != fleet.Known || kept.Power != fleet.PowerUnknown || kept.Architecture != fleet.AMD64 || kept.SeenAt.IsZero() {
		t.Errorf("kept is %+v", kept)
	}
	if got := l.LastEvent(t, "server.add"); got != "ada: added db-1 at 192.0.2.10:2222" {
		t.Error(got)
	}
	if a := ok(l.Store.Account(t.Context(), "manual"))(t); a.Provider != fleet.Manual || a.ID != kept.AccountID {
		t.Errorf("its account is %+v", a)
	}
	other := ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-2", Address: "2001:db8::2", Architecture: "arm64", Account: "basement"}))(t)
	if a := ok(l.Store.Account(t.Context(), "basement"))(t); a.ID != other.AccountID || other.Address() != "2001:db8::2" {
		t.Errorf("in account %+v: %+v", a, other)
	}
	if again := ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-3", Address: "192.0.2.12"}))(t); again.AccountID != kept.AccountID {
		t.Error("another account was made")
	}
}

func TestAServerThatCannotBeAddedIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "rented")
	rented := ok(l.Store.Server(t.Context(), "rented"))(t)
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-1", Address: "192.0.2.10"}))(t)
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "vm-1", Address: "127.0.0.1:2201"}))(t)
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "vm-2", Address: "127.0.0.1:2202"}))(t)

	for _, tc := range []struct {
		why        string
		n          client.NewServer
		kind       fleet.Kind
		text, hint string
	}{
		{"no name", client.NewServer{Address: "192.0.2.11"}, fleet.Invalid, "DNS label", "63"},
		{"a name that is no host name", client.NewServer{Name: "Bad_Name", Address: "192.0.2.11"}, fleet.Invalid, "DNS label", "63"},
		{"the name is taken", client.NewServer{Name: "db-1", Address: "192.0.2.11"}, fleet.Conflict, "server db-1 already exists, at 192.0.2.10", "another name"},
		{"the name is a rented server's", client.NewServer{Name: "rented", Address: "192.0.2.11"}, fleet.Conflict, "server rented already exists", "another name"},
		{"the address is taken", client.NewServer{Name: "db-2", Address: "192.0.2.10"}, fleet.Conflict, "server db-1 already has the address 192.0.2.10", "server show db-1"},
		{"the address is taken, at another port", client.NewServer{Name: "db-2", Address: "192.0.2.10:2222"}, fleet.Conflict, "server db-1 already has the address", "server show db-1"},
		{"the address is a rented server's", client.NewServer{Name: "db-2", Address: rented.IPv4}, fleet.Conflict, "server rented already has the address", "server show rented"},
		{"a forwarded port is taken", client.NewServer{Name: "vm-3", Address: "127.0.0.1:2201"}, fleet.Conflict, "server vm-1 already has the address", "server show vm-1"},
		{"a DNS name", client.NewServer{Name: "db-2", Address: "db-2.example.com"}, fleet.Invalid, "is not an IP address", "resolve them"},
		{"an unknown architecture", client.NewServer{Name: "db-2", Address: "192.0.2.11", Architecture: "riscv64"}, fleet.Invalid, "riscv64", "amd64"},
		{"a host key that is none", client.NewServer{Name: "db-2", Address: "192.0.2.11", HostKey: "MD5:16:27"}, fleet.Invalid, "MD5:16:27", "ssh-keygen"},
		{"an account of Robot", client.NewServer{Name: "db-2", Address: "192.0.2.11", Account: "robot"}, fleet.Invalid, "account robot uses provider hetzner_robot", "provider manual"},
		{"an account whose name is none", client.NewServer{Name: "db-2", Address: "192.0.2.11", Account: "my basement"}, fleet.Invalid, "DNS label", "63"},
	} {
		_, err := l.AddServer(t.Context(), "ada", tc.n)
		assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
	}

	if n := len(ok(l.Store.Accounts(t.Context()))(t)); n != 2 {
		t.Errorf("%d accounts: a refusal made one", n)
	}
	_, err := l.RenameServer(t.Context(), "ada", "vm-1", "db-1")
	assertRefused(t, "a rename to a name that is taken", err, fleet.Conflict, "server db-1 already exists", "another name")

	if s := ok(l.RenameServer(t.Context(), "ada", "vm-1", "vm-9"))(t); s.Name != "vm-9" {
		t.Errorf("renamed to %s", s.Name)
	}
}

func TestAnAddressIsChangedWhereItDoesNoHarm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "rented")
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-1", Address: "192.0.2.10"}))(t)
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-2", Address: "192.0.2.12"}))(t)
	l.AddCluster(t, "home", "db-1")
	s := ok(l.ChangeServerAddress(t.Context(), "ada", "db-1", client.ServerChange{Address: new("2001:db8::7"), HostKey: new(hostKey)}))(t)
	if kept := ok(l.Store.Server(t.Context(), "db-1"))(t); kept.Address() != "2001:db8::7" || kept.ProviderID != "[2001:db8::7]:22" || kept.HostKey != hostKey || kept.ID != s.ID || !kept.Assignment.Assigned() {
		t.Errorf("kept is %+v", kept)
	}
	if got := l.LastEvent(t, "server.move"); got != "ada: moved db-1 from 192.0.2.10:22 to [2001:db8::7]:22" {
		t.Error(got)
	}
	ok(l.ChangeServerAddress(t.Context(), "ada", "db-1", client.ServerChange{HostKey: new("")}))(t)
	if kept := ok(l.Store.Server(t.Context(), "db-1"))(t); kept.HostKey != "" || kept.Address() != "2001:db8::7" {
		t.Errorf("kept is %+v", kept)
	}
	_, err := l.ChangeServerAddress(t.Context(), "ada", "db-1", client.ServerChange{Address: new("192.0.2.12")})
	assertRefused(t, "another server is there", err, fleet.Conflict, "server db-2 already has the address", "server show db-2")
	_, err = l.ChangeServerAddress(t.Context(), "ada", "rented", client.ServerChange{Address: new("192.0.2.77")})
	assertRefused(t, "a rented server", err, fleet.Invalid, "gets its address from hetzner_robot", "server sync")
}

func TestAServerIsRemovedOnlyIfNothingIsLost(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "rented")
	s := ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-1", Address: "192.0.2.10"}))(t)
	c := l.AddCluster(t, "home", "db-1")
	assertRefused(t, "it belongs to a cluster", l.RemoveServer(t.Context(), "ada", "db-1"), fleet.Conflict, "belongs to a cluster", "--cluster ''")
	must(t, l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready))
	assertRefused(t, "it is a node", l.RemoveServer(t.Context(), "ada", "db-1"), fleet.Conflict, "is a running node", "talos-manager server leave db-1")
	ok(l.Assign(t.Context(), "ada", "db-1", client.AssignmentChange{Cluster: new("")}))(t)
	op := fleet.Operation{ID: fleet.NewID(), Kind: "server.rescue", ServerID: s.ID, ClusterID: c.ID, State: fleet.Waiting, CreatedAt: s.CreatedAt, UpdatedAt: s.CreatedAt}
	must(t, l.Store.CreateOperation(t.Context(), op, []byte("{}")))
	assertRefused(t, "an operation works on it", l.RemoveServer(t.Context(), "ada", "db-1"), fleet.Conflict, "has an active operation", hintInMessage)
	_, err := l.ChangeServerAddress(t.Context(), "ada", "db-1", client.ServerChange{Address: new("192.0.2.77")})
	assertRefused(t, "an operation works on it", err, fleet.Conflict, "has an active operation", "cancel it")
	assertRefused(t, "a rented server", l.RemoveServer(t.Context(), "ada", "rented"), fleet.Conflict, "still listed by its account", hintInMessage)
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-2", Address: "192.0.2.12"}))(t)
	must(t, l.RemoveServer(t.Context(), "ada", "db-2"))
	assertRefused(t, "it is gone", l.RemoveServer(t.Context(), "ada", "db-2"), fleet.NotFound, "db-2", "")
	if got := l.LastEvent(t, "server.remove"); got != "ada: removed db-2 (192.0.2.12:22)" {
		t.Error(got)
	}
	ok(l.AddServer(t.Context(), "ada", client.NewServer{Name: "db-2", Address: "192.0.2.12"}))(t)
}
