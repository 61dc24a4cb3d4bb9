package install

import (
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/addons"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/controlplanes"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/operation/node"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/operation/recovery"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
)

// Verbs refer to steps by name, so a misspelt name would silently match nothing.
func TestVerbsAndDefinitionsAgree(t *testing.T) {
	t.Parallel()
	r := operation.New(operation.Env{Renderer: &patches.Renderer{}, Now: time.Now})
	fw := firewalls.New(r)
	clusters := cluster.New(r, fw)
	o := New(r, clusters, fw)
	recovery.Register(r, recovery.Parts{Clusters: clusters})
	teardown.Register(r, fw, node.New(r, fw))
	orders := cloud.New(o.Runner, &manage.Manager{}, nil, o)
	controlplanes.New(r, orders, nil)
	nodepool.New(r, &manage.Manager{}, orders)
	addons.New(r, nil)
	definitions := o.Definitions()
	if len(definitions) != len(verb.All()) {
		t.Errorf("%d operations are described, %d do something", len(verb.All()), len(definitions))
	}

	for _, w := range definitions {
		if !slices.Contains(verb.Kinds(), w.Kind) || w.Title == "" || w.ProgressTitle == "" || w.Noun == "" {
			t.Errorf("%s is not described", w.Kind)
		}
		if w.Kind == verb.Recover.Kind { // its steps depend on its plan, so its own tests check their names
			continue
		}
		var steps []string
		if w.Kind == verb.Install.Kind {
			steps = []string{verb.ApprovalStep}
			for _, boot := range []fleet.BootMethod{fleet.BootImage, fleet.BootKexec} {
				for _, s := range o.withUpgradeSteps(o.installSteps(boot)) {
					steps = append(steps, s.Name)
				}
			}
		} else {
			all, err := w.Steps(nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range all {
				steps = append(steps, s.Name)
			}
		}
		named := slices.Clone(w.RescueSteps)
		if w.RetryStep != "" {
			named = append(named, w.RetryStep)
		}
		for _, p := range w.Phases {
			named = append(named, p.Steps...)
		}
		for _, l := range w.CancelEffects {
			named = append(named, l.Steps...)
		}
		for _, step := range named {
			if !slices.Contains(steps, step) {
				t.Errorf("%s has no step %q", w.Kind, step)
			}
		}
	}
}
