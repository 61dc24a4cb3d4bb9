package patches_test

import (
	"context"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// The records may lack an address that the node has since received.
func TestANodeIsAskedBeforeASubnetIsRefused(t *testing.T) {
	t.Parallel()
	l, ctx := newLab(t), t.Context()
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	l.SetServerState(t, "worker-1", fleet.Ready)
	var has *fleet.Observed
	l.Renderer.Observe = func(ctx context.Context, s fleet.Server) (fleet.Observed, error) {
		if has == nil {
			return fleet.Observed{}, fleet.Errorf(fleet.Unavailable, "no answer")
		}
		return *has, l.Store.SetObserved(ctx, s.ID, *has)
	}
	subnet := fleet.Patch{Name: "subnet", Text: "apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP: {validSubnets: [10.0.0.0/16]}\n"}

	for name, observed := range map[string]*fleet.Observed{"it does not answer": nil, "it has another address": {Addresses: []string{"10.1.0.2"}}} {
		has = observed
		_, err := l.AddPatch(ctx, "test", onCluster("prod"), subnet, -1, patches.SaveOptions{})
		refused(t, name, err, fleet.Invalid, `patch "subnet": line 3`, "vswitch-vlan")
	}

	has = &fleet.Observed{Addresses: []string{"10.0.0.2"}}
	ok(l.AddPatch(ctx, "test", onCluster("prod"), subnet, -1, patches.SaveOptions{}))(t)
	if warnings := ok(l.Warnings(ctx, onCluster("prod"), nil))(t); len(warnings) > 0 {
		t.Errorf("with the address: %+v", warnings)
	}

	// An existing fault does not block other changes.
	has = &fleet.Observed{}
	must(t, l.Store.SetObserved(ctx, ok(l.Store.Server(ctx, "worker-1"))(t).ID, *has))
	ok(l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "more", Text: sysctl("vm.a", "1")}, 0, patches.SaveOptions{}))(t)
	if warnings := ok(l.Warnings(ctx, onCluster("prod"), nil))(t); len(warnings) != 1 || !strings.Contains(warnings[0].Reason, "an apply or install is refused") {
		t.Errorf("without the address: %+v", warnings)
	}
}
