package api_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

// An invalid filter is rejected, because an empty list would suggest that nothing happened.
func TestAnInvalidFilterIsRejected(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	ctx := t.Context()
	op, err := l.RescueServer(ctx, "cp-1")
	l.must(err)
	for _, f := range []client.EventFilter{{Target: "cp-1"}, {Target: "cp-1", Subject: "server"}, {Target: "prod"}, {Target: "cloud"}} {
		if all, err := l.Events(ctx, f); err != nil || len(all.Items) == 0 {
			t.Errorf("%+v: %d events, %v", f, len(all.Items), err)
		}
	}
	for _, f := range []client.EventFilter{ // nothing happened
		{Subject: "rule"}, {Target: "worker-1", Subject: "server"}, {Target: "gone", Subject: "server"}, {Target: op.ID, Subject: "operation"}, {Target: op.ID},
	} {
		if all, err := l.Events(ctx, f); err != nil || len(all.Items) != 0 {
			t.Errorf("%+v: %d events, %v", f, len(all.Items), err)
		}
	}
	for _, c := range []struct {
		filter client.EventFilter
		kind   client.Kind
		status int
		says   string
		hint   string
	}{
		{client.EventFilter{Target: "worker-9"}, client.NotFound, 404, "no events found for \"worker-9\"", "did you mean worker-1"},
		{client.EventFilter{Target: "x"}, client.NotFound, 404, "no events found for \"x\"", "a server, cluster or account by name"},
		{client.EventFilter{Before: "zzz"}, client.NotFound, 404, "no event \"zzz\"", "event list"},
		{client.EventFilter{Subject: "servers"}, client.Invalid, 422, "unknown event subject \"servers\"", "server, cluster"},
	} {
		_, err := l.Events(ctx, c.filter)
		l.assertError(err, c.kind, c.status, c.says, c.hint)
	}
	_, err = l.CreateCluster(ctx, client.NewCluster{Name: "cp-1", Endpoint: "https://203.0.113.11:6443"})
	l.must(err)
	_, err = l.Events(ctx, client.EventFilter{Target: "cp-1"})
	l.assertError(err, client.Invalid, 422, "matches the subjects server and cluster", "--subject server")

	_, err = l.Operations(ctx, client.OperationFilter{Kind: "server.instal"})
	l.assertError(err, client.Invalid, 422, "unknown operation kind", "server.install")
	if all, err := l.Operations(ctx, client.OperationFilter{Kind: "server.install"}); err != nil || len(all.Items) != 0 {
		t.Errorf("no install: %v, %v", all.Items, err)
	}
}
