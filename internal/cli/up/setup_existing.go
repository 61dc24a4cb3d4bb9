package up

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checkMatchesCluster refuses the setup flags that an existing cluster contradicts. The flags that created it pass, so
// the same command can be repeated.
func (u *upRun) checkMatchesCluster(ctx context.Context) error {
	s, c := u.flags.Setup, u.cluster
	differs := func(flag string, wanted, actual bool) bool { return (s.Production || s.has(flag)) && wanted != actual }
	var problems []error

	if differs("firewall", s.Firewall, c.Firewall) {
		command := "firewall disable"
		if s.Firewall {
			command = "firewall enable"
		}
		problems = append(problems, u.mismatch("--firewall", fleet.Command(command, c.Name)))
	}
	if differs("create-network", s.CreateNetwork, c.CloudNetwork != "") && !u.createsResources() {
		problems = append(problems, u.fixedAtCreation("--create-network"))
	}
	if s.CreateLoadBalancer && c.LoadBalancer == "" && !u.createsResources() {
		command := fleet.Command("cluster endpoint", c.Name, "--create-load-balancer")
		problems = append(problems, u.mismatch("--create-load-balancer", command))
	}

	for _, v := range []struct{ flag, wanted, actual string }{
		{"--talos-version", s.TalosVersion, c.TalosVersion},
		{"--kubernetes-version", s.KubernetesVersion, c.KubernetesVersion},
	} {
		if v.wanted == "" || matchesVersion(v.actual, v.wanted) {
			continue
		}
		command := "cluster upgrade"
		if c.BootstrappedAt.IsZero() {
			command = "cluster update"
		}
		problems = append(problems, u.mismatch(v.flag, fleet.Command(command, c.Name, v.flag, term.QuoteForShell(v.wanted))))
	}
	return errors.Join(append(problems, u.checkHasAddons(ctx), u.checkHasPatches(ctx))...)
}

// matchesVersion reports whether actual is the wanted version, or a patch release of the wanted minor.
func matchesVersion(actual, wanted string) bool {
	return strings.HasPrefix(strings.TrimPrefix(actual, "v")+".", strings.TrimPrefix(wanted, "v")+".")
}

func (u *upRun) checkHasAddons(ctx context.Context) error {
	if len(u.flags.Setup.Addons) == 0 {
		return nil
	}
	saved, err := u.savedAddons(ctx)
	if err != nil {
		return err
	}
	var problems []error
	for _, name := range u.flags.Setup.Addons {
		if !containsAddon(saved, name) {
			problems = append(problems, u.mismatch("--addons "+name, fleet.Command("addon install", u.cluster.Name, name)))
		}
	}
	return errors.Join(problems...)
}

func hasPatch(layer client.Layer, name string) bool {
	return slices.ContainsFunc(layer.Patches, func(p client.Patch) bool { return p.Name == name && !p.Off })
}

// checkHasPatches checks the flags that become patches of the cluster's layer.
func (u *upRun) checkHasPatches(ctx context.Context) error {
	s, ref := u.flags.Setup, client.LayerRef{Scope: client.ScopeCluster, Owner: u.cluster.Name}
	if !s.has("patch", "cni", "schedule-on-control-planes") {
		return nil
	}
	layer, err := u.client.Layer(ctx, ref)
	lacksText := func(wanted client.Patch) bool {
		return !slices.ContainsFunc(layer.Patches, func(p client.Patch) bool { return p.Text == wanted.Text && !p.Off })
	}
	if err == nil && layer.Hidden && slices.ContainsFunc(s.Patches, lacksText) {
		layer, err = u.client.LayerWithSecrets(ctx, ref)
	}
	if err != nil {
		return err
	}

	var problems []error
	if s.CNI != "" && (s.CNI == fleet.Cilium) != hasPatch(layer, fleet.RecipeNoCNI) {
		problems = append(problems, u.fixedAtCreation("--cni"))
	}
	if s.has("schedule-on-control-planes") && s.ScheduleOnControlPlanes != hasPatch(layer, fleet.RecipeControlPlanePods) {
		command := fleet.Command("patch remove", ref.String(), fleet.RecipeControlPlanePods)
		if s.ScheduleOnControlPlanes {
			command = fleet.ControlPlanePodsCommand(u.cluster.Name)
		}
		problems = append(problems, u.mismatch("--schedule-on-control-planes", command))
	}
	for _, p := range s.Patches {
		command := "patch add"
		if hasPatch(layer, p.Name) {
			command = "patch update"
		}
		if lacksText(p) {
			problems = append(problems, u.mismatch("--patch", fleet.Command(command, ref.String(), p.Name, "@FILE")))
		}
	}
	return errors.Join(problems...)
}

func (u *upRun) mismatch(flag string, command fleet.Remedy) error {
	return u.onlyForNewCluster(flag, fleet.Advicef("omit it, or change the cluster: %s", command))
}

func (u *upRun) fixedAtCreation(flag string) error {
	return u.onlyForNewCluster(flag, fleet.Advicef("omit it, or create another cluster: this cannot be changed later"))
}

func (u *upRun) onlyForNewCluster(flag string, hint fleet.Advice) error {
	if name, _, _ := strings.Cut(strings.TrimPrefix(flag, "--"), " "); !u.flags.Setup.has(name) {
		flag = "--production (" + flag + ")"
	}
	return &term.UsageError{
		Text: "up: " + flag + " applies only to a new cluster, and " + u.cluster.Name + " is configured differently",
		Hint: hint.Text,
	}
}
