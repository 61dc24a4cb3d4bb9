package hcloud

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestOnlyOwnFirewallsAreRepairedAndDeleted(t *testing.T) {
	ctx, ids := t.Context(), []string{"4711"}
	d := New(newSim(t, 1, hetzner.CloudOptions{}).options())
	rules := func(port string) provider.Firewall {
		return provider.Firewall{On: true, In: []provider.FirewallRule{{Protocol: "tcp", Ports: port, From: []string{"::/0", "0.0.0.0/0"}}}}
	}
	set := func(owner string, f provider.Firewall) provider.FirewallState {
		t.Helper()
		err := wait.Until(ctx, "the firewall", 5*time.Millisecond, func(ctx context.Context) (bool, error) {
			if err := d.SetFirewall(ctx, owner, ids, f); !errors.Is(err, provider.ErrFirewallPending) {
				return true, err
			}
			return false, nil
		})
		states, readErr := d.Firewalls(ctx, owner, ids)
		if err != nil || readErr != nil {
			t.Fatal(err, readErr)
		}
		return states[ids[0]]
	}

	_, _, err := d.api.Firewall.Create(ctx, hcloud.FirewallCreateOpts{
		Name: "of-a-user", Rules: apiRules(rules("80")),
		ApplyTo: firewallTargets([]*hcloud.Server{{ID: 4711}}, func(*hcloud.Server) bool { return true }),
	})
	if err != nil {
		t.Fatal(err)
	}
	set("former-manager", rules("50000"))
	set("ours", rules("22"))
	v, err := d.viewFirewalls(ctx, "ours", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.attachFirewall(ctx, v.own[0], rules("23"), nil); !errors.Is(err, provider.ErrFirewallPending) { // an edit by hand
		t.Fatal(err)
	}
	if state := set("ours", rules("22")); state.Hash() != rules("22").Hash() || !slices.Equal(state.Others, []string{v.others[0].Name}) {
		t.Errorf("the server has %+v", state)
	}

	set("ours", rules("443"))
	set("ours", provider.Firewall{})
	if v, err = d.viewFirewalls(ctx, "ours", ids); err != nil || len(v.own) > 0 || len(v.others) != 1 || !isAttached(v.others[0], v.servers[0]) {
		t.Errorf("%d own firewalls and %d others are left: %v", len(v.own), len(v.others), err)
	}
}
