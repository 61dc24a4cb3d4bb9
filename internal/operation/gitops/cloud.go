package gitops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/controlplanes"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// creation orders the first control planes of a Cloud cluster, with its network and its API load balancer.
type creation struct {
	clusterID string
	quote     *cloud.Quote
}

// controlPlanePlan changes the control planes of a running cluster.
type controlPlanePlan struct {
	*controlplanes.Plan
	cluster string
	losses  []string // the claims and workloads that the request gives up
}

// stageCloud plans what the field cloud orders. It runs after the servers are staged, because they may be control planes.
func (a *applier) stageCloud(ctx context.Context, doc fleetfile.Cluster, docs fleetfile.Fleet) (id string, err error) {
	c, _ := a.findCluster(doc.Name)
	old := a.before.specs[c.ID]
	if doc.Cloud == nil {
		return c.ID, nil
	}
	account, err := a.cloudAccount(doc.Cloud.Account, old.AccountID)
	if err != nil {
		return "", fleetfile.AtField("cloud.account", err)
	}
	spec := fleet.ClusterSpec{
		ClusterID: c.ID, AccountID: account.ID,
		ControlPlanes: clusterspec.Normalize(fleet.ControlPlaneSpec(doc.Cloud.ControlPlanes)),
		CreateNetwork: doc.Cloud.CreateNetwork, CreateLoadBalancer: doc.Cloud.CreateLoadBalancer,
	}
	if err := a.checkSpec(c, spec); err != nil {
		return "", err
	}

	if c.BootstrappedAt.IsZero() {
		err = a.stageCreation(ctx, doc, account, spec, docs)
	} else {
		err = a.stageControlPlanes(ctx, c, old, spec)
	}
	if f, ok := errors.AsType[fleetfile.FieldError](err); ok && slices.Contains([]string{"type", "locations", "count"}, f.Path) {
		return "", fleetfile.AtField("cloud.controlPlanes."+f.Path, f.Err)
	} else if !ok {
		err = fleetfile.AtField("cloud", err)
	}
	if err != nil || spec.Equal(old) {
		return c.ID, err
	}

	a.after.specs[c.ID] = spec
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		return e.ChangeClusterSpec(ctx, c.ID, func(stored *fleet.ClusterSpec) { *stored = spec })
	})
	a.addEvent("cluster.update", "cluster", c.ID, "control planes of "+c.Name+": "+clusterspec.Describe(spec.ControlPlanes))
	return c.ID, nil
}

// cloudAccount returns the named Cloud project, or else the one with currentID, or else the only one.
func (a *applier) cloudAccount(name, currentID string) (fleet.Account, error) {
	id, err := findID("account", name, a.after.accounts, func(a fleet.Account) string { return a.Name })
	if account, found := a.after.accounts[cmp.Or(id, currentID)]; found || err != nil {
		return account, err
	}
	projects := lists.Filter(values(a.after.accounts), func(a fleet.Account) bool { return a.Provider == fleet.HetznerCloud })
	switch len(projects) {
	case 0:
		return fleet.Account{}, fleet.Errorf(fleet.Invalid, "no account is a Cloud project").
			WithHint("add one with its API token: %s", fleet.Command("account add", "", "--name", "cloud"))
	case 1:
		return projects[0], nil
	}
	names := slices.Sorted(slices.Values(lists.Map(projects, func(a fleet.Account) string { return a.Name })))
	return fleet.Account{}, fleet.Errorf(fleet.Invalid, "there are several Cloud projects: %s", fleet.JoinTruncated(names, 5)).
		WithHint("name the one to bill, such as account: %s", names[0])
}

func (a *applier) checkSpec(c fleet.Cluster, spec fleet.ClusterSpec) error {
	switch {
	case spec.ControlPlanes.Type == "" || len(spec.ControlPlanes.Locations) == 0:
		return fleetfile.AtField("cloud.controlPlanes", fleet.Errorf(fleet.Invalid, "control planes need a type and a location").
			WithHint("for example: {type: cpx22, locations: [fsn1, nbg1, hel1], count: 3}"))
	case spec.CreateLoadBalancer && c.LoadBalancer == "" && a.after.firewalls[c.ID].RestrictsKubernetes():
		return fleetfile.AtField("cloud.createLoadBalancer",
			fleet.Errorf(fleet.Refused, "the firewall of %s restricts the Kubernetes API by CIDR, and would block a load balancer", c.Name).
				WithHint("remove one of the two settings"))
	}
	return fleetfile.AtField("cloud.controlPlanes.count", clusterspec.CheckCount(spec.ControlPlanes.Count))
}

// stageControlPlanes plans the change of a running cluster. If its spec stays, whatever prevents a repair is only a
// warning, so that one cluster in trouble does not stop the files of all.
func (a *applier) stageControlPlanes(ctx context.Context, c fleet.Cluster, old, spec fleet.ClusterSpec) error {
	if spec.CreateNetwork && c.CloudNetwork == "" {
		return fleetfile.AtField("cloud.createNetwork",
			fleet.Errorf(fleet.Refused, "cluster %s is running without a private network", c.Name).
				WithHint("remove this line: a network can only be created with its cluster"))
	}
	isUnchanged := reflect.DeepEqual(spec.ControlPlanes, old.ControlPlanes) && (!spec.CreateLoadBalancer || c.LoadBalancer != "")
	switch active, err := a.controlPlanes.Active(ctx, c.ID); {
	case err != nil:
		return err
	case active != "" && spec.Equal(a.before.storedSpecs[c.ID]):
		a.plan.Operations = append(a.plan.Operations, active) // a repeated apply waits for it, too
		a.warn("cloud.controlPlanes", fleet.Errorf(fleet.Invalid, "the control planes of %s are still being changed", c.Name).
			WithHint("follow it: %s", fleet.Command("operation logs", active, "--follow")))
		return nil
	case active != "":
		return fleet.Errorf(fleet.Conflict, "the control planes of %s are being changed (operation %s)", c.Name, active).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", active))
	}

	options, outdated := a.controlPlaneOptions(ctx, c, old, spec)
	options.CreateLoadBalancer = spec.CreateLoadBalancer && (c.LoadBalancer == "" || c.BalancerStatus().Gone)
	p, err := a.controlPlanes.Plan(ctx, a.before.Clusters[c.ID], options)
	switch {
	case err != nil && isUnchanged && options.Lost+options.Type == "":
		if fleet.CauseOf(err).Code != fleet.CodeBusy {
			a.warn("cloud.controlPlanes", fleet.Errorf(fleet.Invalid, "the control planes are left as they are: %w", err).
				WithHint("%s", fleet.AdviceOf(err)))
		}
		return nil
	case err != nil:
		return err
	case len(outdated) > 0 && options.Type == "":
		a.warn("cloud.controlPlanes.type",
			fleet.Errorf(fleet.Invalid, "these control planes have another type: %s", strings.Join(outdated, ", ")).
				WithHint("to replace them, add --allow-delete %s", strings.Join(outdated, ",")))
	}
	if !p.IsEmpty() {
		a.addControlPlanePlan(c, p)
		return nil
	}
	for _, text := range p.Describe().Warnings {
		a.warn("cloud.controlPlanes", fleet.Errorf(fleet.Invalid, "%s", text))
	}
	return nil
}

// controlPlaneOptions returns the request for a spec, and the control planes of another type. These are replaced if the
// type is new, or if the user names one: a stand-in for a sold-out type must not fail every later apply.
func (a *applier) controlPlaneOptions(
	ctx context.Context, c fleet.Cluster, old, spec fleet.ClusterSpec,
) (options verb.ControlPlaneOptions, outdated []string) {
	wanted := spec.ControlPlanes
	options = verb.ControlPlaneOptions{
		Count: strconv.Itoa(wanted.Count), Location: strings.Join(wanted.Locations, ","), Account: spec.AccountID,
	}
	var lost []string
	hasType, isNamed := false, false
	for _, s := range a.before.controlPlanesOf(c.ID) {
		named := slices.Contains(a.request.Remove, s.Name)
		switch {
		case named && a.controlPlanes.IsOff(ctx, s):
			lost = append(lost, s.Name)
		case s.Product == wanted.Type:
			hasType = true
		case s.Provider == fleet.HetznerCloud && s.MissingAt.IsZero():
			outdated, isNamed = append(outdated, s.Name), isNamed || named
		}
	}
	if isNew := wanted.Type != old.ControlPlanes.Type && (old.Exists() || !hasType); isNew || isNamed {
		options.Type = wanted.Type
	}
	options.Lost = strings.Join(lost, ",")
	return options, outdated
}

func (a *applier) addControlPlanePlan(c fleet.Cluster, p *controlplanes.Plan) {
	plan := p.Describe()
	a.addResourcePlan(plan)
	a.plan.Consent.Remove = append(a.plan.Consent.Remove, plan.Consent.Delete...)
	given := func(needed, given []string) []string {
		return lists.Filter(needed, func(name string) bool { return slices.Contains(given, name) })
	}
	a.controlPlanePlans = append(a.controlPlanePlans, controlPlanePlan{
		Plan: p, cluster: c.Name,
		losses: kube.Losses(given(plan.Consent.Claims, a.request.Claims), given(plan.Consent.Workloads, a.request.Workloads)),
	})
	a.noteControlPlanes(c, len(p.Staying), p.Spec.ControlPlanes.Count)
}

// noteControlPlanes keeps a plan that buys servers from looking empty. Clients save an empty plan without asking.
func (a *applier) noteControlPlanes(c fleet.Cluster, matching, wanted int) {
	describe := func(n int) string { return fmt.Sprintf("%d of %d as specified", n, wanted) }
	a.pending[c.Name] = client.FieldChange{Path: "cloud.controlPlanes", Old: describe(matching), New: describe(wanted)}
}

// addResourcePlan lists a plan, and adds its cost and its losses to the consent that the apply needs.
func (a *applier) addResourcePlan(plan client.ResourcePlan) {
	a.plan.Plans = append(a.plan.Plans, plan)
	a.plan.Consent.Claims = append(a.plan.Consent.Claims, plan.Consent.Claims...)
	a.plan.Consent.Workloads = append(a.plan.Consent.Workloads, plan.Consent.Workloads...)
	if plan.Consent.Monthly != (client.Price{}) {
		a.monthly = a.monthly.Add(fleet.Price(plan.Consent.Monthly)) // the sum of the sums that users see
		a.plan.Consent.Monthly = a.monthly.Net
	}
}

// controlPlanesOf returns the control planes of a cluster, by name.
func (st *fleetState) controlPlanesOf(clusterID string) []fleet.Server {
	planes := lists.Filter(values(st.servers), func(s fleet.Server) bool {
		return s.Assignment.ClusterID == clusterID && s.Assignment.Role == fleet.ControlPlane && !s.Assignment.Draft
	})
	slices.SortFunc(planes, func(a, b fleet.Server) int { return fleet.CompareNames(a.Name, b.Name) })
	return planes
}
