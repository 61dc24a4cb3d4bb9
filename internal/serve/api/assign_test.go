package api_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

func assignRequest(cluster string, servers ...string) client.AssignRequest {
	req := client.AssignRequest{Cluster: cluster}
	for _, s := range servers {
		req.Servers = append(req.Servers, client.ServerRole{Server: s})
	}
	return req
}

func (l *lab) assertAssigns(req client.AssignRequest, want string) {
	l.Helper()
	result, err := l.AssignServers(l.Context(), req)
	l.must(err)
	got := result.Endpoint
	for _, s := range result.Servers {
		got += fmt.Sprintf(", %s %s %s", s.Hostname, s.Role, s.PrivateIP)
		saved, err := l.app.Store.Server(l.Context(), s.Server.ID)
		l.must(err)
		isSaved := string(saved.Assignment.Role) == s.Role && saved.Assignment.PrivateIP == s.PrivateIP
		if isSaved == req.DryRun {
			l.Errorf("dry run %t: got %+v, and the record has %+v", req.DryRun, s, saved.Assignment)
		}
	}
	if got != want {
		l.Errorf("got %s, want %s", got, want)
	}
}

func TestAssignServersDoesWhatItsDryRunShowsAndCanBeRepeated(t *testing.T) {
	l := newLab(t)
	ctx := t.Context()
	l.addAccounts()
	l.must(errOf(l.ChangeServer(ctx, "cp-1", client.ServerChange{Name: new("db")})))
	const want = "https://203.0.113.10:6443, db controlplane 10.9.0.2, worker-1 controlplane 10.9.0.3, " +
		"metal-worker-1 controlplane 10.9.0.4"
	req := assignRequest("", "db", "worker-1", "metal-worker-1")
	req.NewCluster, req.DryRun = &client.NewCluster{Name: "prod", PrivateNetwork: "10.9.0.0/24"}, true
	l.assertAssigns(req, want)
	req.DryRun = false
	l.assertAssigns(req, want)

	// A crash after the first server leaves this state.
	for _, name := range []string{"worker-1", "metal-worker-1"} {
		l.must(errOf(l.AssignServer(ctx, name, client.AssignmentChange{Cluster: new("")})))
	}
	req.Cluster, req.NewCluster = "prod", nil
	l.assertAssigns(req, want)
	l.assertAssigns(req, want)
}

func TestAssignServersSetsAPendingEndpoint(t *testing.T) {
	l := newLab(t)
	l.addAccounts()
	l.must(errOf(l.CreateCluster(t.Context(), client.NewCluster{Name: "prod", Endpoint: fleet.PendingEndpoint})))
	l.assertAssigns(assignRequest("prod", "worker-1", "cp-1"), "https://203.0.113.10:6443, worker-1 worker , cp-1 controlplane ")
	l.assertAssigns(assignRequest("prod", "metal-cp-1"), "https://203.0.113.10:6443, metal-cp-1 controlplane ")
}

func TestAssignServersLeavesCloudNetworkAddressesToHetzner(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	c, err := l.app.Store.Cluster(t.Context(), "prod")
	l.must(err)
	linked := c
	linked.CloudNetwork, linked.PrivateNetwork = "lan", "10.9.0.0/24"
	l.must(l.app.Store.PatchCluster(t.Context(), c, linked))
	req := assignRequest("prod", "metal-worker-1", "worker-1")
	req.DryRun = true
	l.assertAssigns(req, "https://203.0.113.10:6443, metal-worker-1 worker 10.9.0.2, worker-1 worker ")
}

func TestAssignServersRefusesBeforeItWrites(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	admin := l.newClient(l.tokenWith("nina", bind(rights.Administrator, false, rights.Everywhere)), "")
	ofStaging := l.newClient(l.tokenWith("sam", bind(rights.Reader, false, rights.Everywhere), bind(rights.Administrator, true, l.staging)), "")
	create := func(n client.NewCluster, role string) client.AssignRequest {
		return client.AssignRequest{NewCluster: &n, Servers: []client.ServerRole{{Server: "metal-cp-1", Role: role}}}
	}
	promote := assignRequest("prod", "worker-1")
	promote.Servers[0].Role = client.ControlPlane
	before, err := l.Export(ctx, client.ExportRequest{})
	l.must(err)

	for _, c := range []struct {
		why    string
		caller *client.Client
		req    client.AssignRequest
		want   client.Kind
	}{
		{"no cluster", admin, assignRequest("", "metal-cp-1"), client.Invalid},
		{"an unknown server", admin, assignRequest("prod", "metal-cp-1", "nobody"), client.NotFound},
		{"a duplicate", admin, assignRequest("prod", "metal-cp-1", "metal-cp-1"), client.Invalid},
		{"a member of another cluster", admin, assignRequest("staging", "metal-cp-1", "worker-1"), client.Conflict},
		{"another role", admin, promote, client.Conflict},
		{"no control plane", admin, create(client.NewCluster{Name: "next"}, client.Worker), client.Invalid},
		{"secrets", admin, create(client.NewCluster{Name: "next", Secrets: l.secrets()}, ""), client.Invalid},
		{"the name of an existing cluster", admin, create(client.NewCluster{Name: "prod"}, ""), client.Conflict},
		{"a cluster's administrator creates no cluster", ofStaging, create(client.NewCluster{Name: "next"}, ""), client.Forbidden},
		{"takes no unassigned server", ofStaging, assignRequest("staging", "metal-cp-1"), client.NotFound},
		{"and none from another cluster", ofStaging, assignRequest("staging", "worker-1"), client.NotFound},
	} {
		_, err := c.caller.AssignServers(ctx, c.req)
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != c.want {
			t.Errorf("%s: got %v, want %s", c.why, err, c.want)
		}
	}
	if after, err := l.Export(ctx, client.ExportRequest{}); err != nil || after.Fleet != before.Fleet {
		t.Errorf("the records have changed: %v\n%s", err, after.Fleet)
	}
}
