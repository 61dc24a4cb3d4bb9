package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Taken says, for people and without secrets, what of a cluster that runs already was put into records, and what was not.
type Taken struct {
	Over []string // "Talos v1.11.6"
	Left []string // with why
}

// Empty says that there was nothing to take over.
func (t Taken) Empty() bool { return len(t.Over)+len(t.Left) == 0 }

// TakeOverCluster is CreateCluster for a cluster that runs already. Of the machine config of one of its control planes
// (n.Secrets) it takes what the request leaves open: endpoint and versions. What else it says and ours would not becomes
// patches of the cluster and of its control planes. An endpoint equal to suggested was not typed by anyone, so the config's endpoint wins.
func (m *Manager) TakeOverCluster(ctx context.Context, actor string, n client.NewCluster, suggested string) (fleet.Cluster, Taken, error) {
	running := incoming.ExtractConfig([]byte(n.Secrets))
	if n.Secrets != "" {
		bundle, err := m.BundleOf([]byte(n.Secrets))
		if err != nil {
			return fleet.Cluster{}, Taken{}, err
		}
		n.Secrets = string(bundle)
	}
	if !takeover.IsConfig(running) {
		c, err := m.CreateCluster(ctx, actor, n)
		return c, Taken{}, err
	}
	is, err := takeover.ReadCluster(running)
	if err != nil {
		return fleet.Cluster{}, Taken{}, err
	}
	if n.Endpoint == suggested && is.Endpoint != "" {
		n.Endpoint = ""
	}
	var taken Taken
	for _, f := range []struct {
		what   string
		to     *string
		config string
	}{{"endpoint", &n.Endpoint, is.Endpoint}, {"Talos", &n.TalosVersion, is.Talos}, {"Kubernetes", &n.KubernetesVersion, is.Kubernetes}} {
		switch {
		case f.config == "":
			taken.Left = append(taken.Left, f.what+": the config does not say it. Compare it with what runs")
		case *f.to == "":
			*f.to = f.config
			fallthrough
		case *f.to == f.config:
			taken.Over = append(taken.Over, f.what+" "+f.config)
		default:
			taken.Left = append(taken.Left, fmt.Sprintf("%s: the config says %s, you gave %s", f.what, f.config, *f.to))
		}
	}

	if talos := machineconfig.MinTalosForKubernetes(n.TalosVersion, n.KubernetesVersion); is.Talos == n.TalosVersion && talos != n.TalosVersion {
		taken.Left = append(taken.Left, fmt.Sprintf("Talos: the config names an installer of %s, which cannot run Kubernetes %s. The nodes say what they run when you take them over", n.TalosVersion, n.KubernetesVersion))
		n.TalosVersion = talos
	}

	c, err := m.newCluster(ctx, n, time.Time{})
	if err != nil {
		return c, taken, err
	}
	if is.Endpoint != "" && is.Endpoint != strings.TrimSuffix(c.Endpoint, "/") {
		c.Issuer = is.Endpoint // else pods would lose their tokens
	}
	if err := inFormOf(&c, running); err != nil {
		return c, taken, err
	}
	layers, err := settingsOf(c, running, &taken)
	if err != nil {
		return c, taken, err
	}
	return c, taken, m.Store.Edit(ctx, "take over cluster "+c.Name, nil, func(e *store.Edit) error {
		if _, err := e.CreateCluster(ctx, c); err != nil {
			return err
		}
		for _, l := range layers {
			l.Actor, l.Why, l.Verb = actor, "taken over from the machine config of a control plane", store.VerbSave
			if _, err := e.Layer(ctx, l); err != nil {
				return err
			}
		}
		return e.Audit(ctx, actor, "cluster.create", "cluster", c.ID, "created "+c.Name+" at "+c.Endpoint+", which runs already: "+strings.Join(taken.Over[:min(len(taken.Over), 3)], ", "))
	})
}

// settingsOf makes patches of what the config of a control plane says and ours would not.
func settingsOf(c fleet.Cluster, config []byte, taken *Taken) ([]store.LayerEdit, error) {
	in := plainInput(&c)
	all, err := takeover.Settings(config, in)
	if err != nil {
		return nil, err
	}
	byScope := map[fleet.Scope][]takeover.Setting{}
	for _, s := range all {
		switch {
		case s.DecidedByRecord: // it has been said what became of endpoint and versions
		case s.SkipReason != "":
			taken.Left = append(taken.Left, s.Text+"\n"+s.SkipReason)
		case s.Scope == fleet.ScopeServer:
			taken.Left = append(taken.Left, s.Text+"\nthis is of one machine: it comes when you take its node over")
		default:
			byScope[s.Scope] = append(byScope[s.Scope], s)
		}
	}

	var layers []store.LayerEdit
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole} {
		owner, role := c.ID, fleet.Role("")
		if scope == fleet.ScopeRole {
			owner, role = fleet.RoleOwnerID(c.ID, fleet.ControlPlane), fleet.ControlPlane
		}
		patches, err := takeable(byScope[scope], role, &in)
		if err != nil {
			taken.leave(byScope[scope], err)
			continue
		}
		for _, s := range byScope[scope] {
			taken.Over = append(taken.Over, s.Text)
		}
		if len(patches) > 0 {
			layers = append(layers, store.LayerEdit{Scope: scope, OwnerID: owner, Contents: fleet.Contents{Patches: patches}})
		}
	}
	return layers, nil
}

// takeable makes the patches of settings, and sees that control planes take them, and for a whole cluster ("") workers, too: else they
// are for control planes only. They count for what is tried next.
func takeable(settings []takeover.Setting, role fleet.Role, in *machineconfig.Input) ([]fleet.Patch, error) {
	taken, err := takeover.ToPatches(settings)
	if err != nil || len(taken) == 0 {
		return nil, err
	}
	with := func(of fleet.Role) machineconfig.Input {
		next := *in
		next.Role, next.Patches = of, slices.Clone(in.Patches)
		for _, p := range taken {
			if p.Role == "" || p.Role == of {
				next.Patches = append(next.Patches, machineconfig.Patch{Name: p.Name, Text: p.Text})
			}
		}
		return next
	}
	next := with(fleet.ControlPlane)
	if _, err := machineconfig.Render(next); err != nil {
		return nil, err
	}

	if role == "" {
		if _, err := machineconfig.Render(with(fleet.Worker)); err != nil {
			for i := range taken {
				taken[i].Role = fleet.ControlPlane
			}
		}
	}
	*in = next
	return taken, nil
}

// leave notes that settings were not taken over, and why.
func (t *Taken) leave(settings []takeover.Setting, why error) {
	for _, s := range settings {
		t.Left = append(t.Left, s.Text+"\n"+why.Error())
	}
}
