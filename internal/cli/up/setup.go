package up

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
)

// SetupFlags configure a new cluster. For an existing one, up only checks that they match it.
type SetupFlags struct {
	client.ClusterSetup
	Production                        bool
	CreateNetwork, CreateLoadBalancer bool
	Firewall                          bool
	TalosVersion, KubernetesVersion   string
	Given                             []string // the names of the flags on the command line, also of false ones
}

// has reports whether any of the flags is on the command line.
func (s SetupFlags) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return slices.Contains(s.Given, flag) })
}

// withProduction enables each part of --production that has no flag of its own.
func (s SetupFlags) withProduction() SetupFlags {
	s.Production = true
	s.CreateNetwork = s.CreateNetwork || !s.has("create-network")
	s.CreateLoadBalancer = s.CreateLoadBalancer || !s.has("create-load-balancer")
	s.Firewall = s.Firewall || !s.has("firewall")
	if !s.has("addons") {
		s.Addons = addon.Production()
	}
	return s
}

func (s SetupFlags) wantsResources() bool { return s.CreateNetwork || s.CreateLoadBalancer }

// newCluster leaves out an empty setup, which managers of earlier releases would refuse.
func (s SetupFlags) newCluster(name string) *client.NewCluster {
	n := &client.NewCluster{
		Name: name, Firewall: s.Firewall, TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion,
	}
	if s.hasClusterSetup() {
		n.Setup = &s.ClusterSetup
	}
	return n
}

func (s SetupFlags) hasClusterSetup() bool {
	return len(s.Addons)+len(s.Patches) > 0 || s.CNI == fleet.Cilium || s.ScheduleOnControlPlanes
}

// resolveSetup expands --production, and refuses mistakes that show without a manager.
func (u *upRun) resolveSetup() error {
	s := &u.flags.Setup
	if slices.Equal(s.Addons, []string{"none"}) {
		s.Addons = nil
	}
	if s.Production {
		*s = s.withProduction()
	} else if !s.has("firewall") {
		s.Firewall = u.mayAskForOrders()
	}
	_, err := addon.ForSetup(s.ClusterSetup)
	return err
}

// checkSetup refuses flags that the manager or the cluster would not honor.
func (u *upRun) checkSetup(ctx context.Context) error {
	s := u.flags.Setup
	switch {
	case !u.manager.ClusterSetup && (s.hasClusterSetup() || s.wantsResources()):
		return fleet.Errorf(fleet.Refused, "the manager at %s is too old for these flags of up", u.client.URL()).
			WithHint("upgrade it to this version")
	case u.createsResources() && u.flags.namesServers():
		return &term.UsageError{
			Text: "up: a network and an API load balancer are created only with new Cloud servers",
			Hint: "use --type, --location and --count, or add --create-network=false --create-load-balancer=false",
		}
	case u.createsResources() && !u.flags.Cloud.isSet() && !u.mayAskForOrders():
		return &term.UsageError{
			Text: "up: a network and an API load balancer also need --type, --location and --count",
			Hint: "for example: --type cpx32 --location fsn1 --count 5",
		}
	case u.cluster.ID != "":
		return u.checkMatchesCluster(ctx)
	}
	return nil
}

// createsResources reports whether this run creates a network or an API load balancer. Besides a new cluster, an empty
// record can get them, such as the one that down --keep-record leaves.
func (u *upRun) createsResources() bool {
	s, c := u.flags.Setup, u.cluster
	isEmpty := c.Servers == client.ServerCounts{} && c.BootstrappedAt.IsZero()
	return isEmpty && (s.CreateNetwork && c.CloudNetwork == "" || s.CreateLoadBalancer && c.LoadBalancer == "")
}

// proposeScheduling lets a new cluster without workers run pods. Scripts of earlier releases keep tainted control
// planes, because they may add the workers later.
func (u *upRun) proposeScheduling(workers int) {
	s := &u.flags.Setup
	if u.cluster.ID == "" && u.manager.ClusterSetup && !s.has("schedule-on-control-planes") {
		s.ScheduleOnControlPlanes = workers == 0 && (s.Production || u.mayAskForOrders())
	}
}

// quote sets the request and the quote of w.
func (u *upRun) quote(ctx context.Context, w *orderWork, s SetupFlags) (err error) {
	n := &w.request
	if u.cluster.ID == "" {
		n.NewCluster = s.newCluster(u.cluster.Name)
	}
	n.InPool = u.manager.ClusterSpec && u.mayAskForOrders() && n.Workers > 0 // --yes has never allowed auto-repair
	n.CreateNetwork = s.CreateNetwork && u.cluster.CloudNetwork == ""
	n.CreateLoadBalancer = s.CreateLoadBalancer && u.cluster.LoadBalancer == ""
	w.quote, err = u.client.QuoteServers(ctx, *n)
	n.Agreed = w.quote.Monthly
	return u.explainMissingRoute(err)
}

// proposeProduction offers --production for a quoted new cluster, unless a flag has decided that.
func (u *upRun) proposeProduction(ctx context.Context, w *orderWork) error {
	isDecided := u.flags.Setup.has("production", "create-network", "create-load-balancer", "addons")
	if u.cluster.ID != "" || isDecided || !u.mayAskForOrders() || !u.manager.ClusterSetup || u.flags.DryRun {
		return nil
	}
	setup, offer := u.flags.Setup.withProduction(), *w
	setup.CreateLoadBalancer = w.request.ControlPlanes > 1
	err := u.quote(ctx, &offer, setup)
	if err == nil {
		err = fleet.CheckMaxMonthly(fleet.Price(offer.quote.Monthly), u.flags.MaxMonthly)
	}
	if err != nil {
		u.NoteWrapped("note: the production setup is not available: " + err.Error())
		return ctx.Err()
	}

	u.Notef("\nThe production setup adds:\n%s\n", term.StripControlChars(describeOffer(setup, offer.quote, w.quote)))
	if accepted, err := u.askDefaultYes(ctx, "Use the production setup?"); err != nil || !accepted {
		return err
	}

	u.flags.Setup = setup
	u.Notef("")
	err = u.confirmToken(ctx, offer.quote.TokenWarning)
	if _, declined := errors.AsType[*term.UsageError](err); !declined {
		*w = offer
		return err
	}
	u.Notef("Leaving out the add-ons that need the token.")
	u.flags.Setup.Addons = slices.DeleteFunc(setup.Addons, addon.HoldsToken)
	return u.quote(ctx, w, u.flags.Setup)
}

// confirmToken gets the consent to store the token in the cluster, if the add-ons need it.
func (u *upRun) confirmToken(ctx context.Context, warning string) error {
	if warning == "" || u.askedForToken {
		return nil
	}
	if u.flags.Yes && !u.flags.Setup.ShareToken { // a script must not wait at a prompt
		u.NoteWrapped(warning)
		return fleet.Errorf(fleet.Refused, "up: --yes does not allow storing the Hetzner API token in the cluster").
			WithHint("add --share-token, or use --addons without hccm and hcloud-csi")
	}
	err := u.ConfirmTokenSharing(ctx, warning, u.flags.Setup.ShareToken)
	u.askedForToken, u.flags.Setup.ShareToken = true, err == nil
	return err
}

func (u *upRun) askDefaultYes(ctx context.Context, question string) (bool, error) {
	for {
		answer, err := u.PromptOptional(ctx, question+" [Y/n] ")
		if err != nil {
			return false, err
		}
		switch strings.ToLower(answer) {
		case "", "y", "yes":
			return true, nil
		case "n", "no":
			return false, nil
		}
		u.Notef("enter y or n")
	}
}
