package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// previewExtension describes what an extension's roll-out does to the node of req.
func (o *Operations) previewExtension(ctx context.Context, options any, req operation.Request) (rollout.Change, error) {
	c, err := o.loadExtensionChange(ctx, operation.Request{Cluster: req.Cluster, Options: options})
	if err != nil || c.isOverriddenBy(req.Server) {
		return rollout.Change{UpToDate: true}, err
	}
	return o.previewExtensionChange(ctx, c, req)
}

func (o *Operations) previewServerExtension(ctx context.Context, req operation.Request) (rollout.Change, error) {
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil || !req.Server.IsNode() {
		return rollout.Change{UpToDate: true}, err
	}
	return o.previewExtensionChange(ctx, c, req)
}

// previewExtensionChange leaves a node alone that the change does not affect, even if its image differs from the settings in another
// way. It also leaves a node alone that cannot follow a removal now: the change is then UpToDate, and its Summary says why.
func (o *Operations) previewExtensionChange(ctx context.Context, c extensionChange, req operation.Request) (rollout.Change, error) {
	extensions := fleet.ExtensionsOf(req.Server, c.uses)
	req.Extensions = &extensions
	u, err := o.planUpgrade(ctx, req)
	if err != nil && u.BootID != "" { // the node answers, but the plan may have ended before it noted the extensions
		b, err := o.BootInfo(ctx, req.Server)
		if err != nil {
			return rollout.Change{}, err
		}
		u.PreviousOwn = b.OwnExtensions
	}

	code := fleet.CauseOf(err).Code
	unaffected := u.BootID != "" && c.findID(u.PreviousOwn) == c.findID(fleet.ExtensionIDs(extensions))
	othersUnfit := len(extensions) > 0 && fleet.KindOf(err) == fleet.Refused && (code == fleet.CodeImage || code == fleet.CodeImageUnreachable)
	switch {
	case unaffected && code != fleet.CodeOtherTalos: // an image that waits for the reboot may have the extension
		return rollout.Change{UpToDate: true}, nil
	case c.isRemoval() && othersUnfit:
		return postponedRemoval(req.Server, err.Error()), nil
	case c.isRemoval() && c.scope == fleet.ScopeServer && code == fleet.CodeTalosUnreachable:
		return postponedRemoval(req.Server, "it is unreachable"), nil
	case err != nil:
		return rollout.Change{}, err
	}
	change := u.rolloutChange()
	if u.otherSchematic {
		change.Summary += " It also gets its saved schematic, which it does not run yet."
	}
	return change, nil
}

func postponedRemoval(s fleet.Server, why string) rollout.Change {
	return rollout.Change{UpToDate: true, Summary: fmt.Sprintf("The image of %s is unchanged until its next upgrade, because %s.", s.Name, why)}
}

// collectPostponed returns the spec of an extension's roll-out, and a function that returns the summaries of the postponed removals
// that its previews have found.
func (o *Operations) collectPostponed() (spec rollout.Spec, postponed func() []string) {
	var mu sync.Mutex
	var found []string
	spec = o.extensionRollout()
	spec.Preview = func(ctx context.Context, options any, req operation.Request) (rollout.Change, error) {
		change, err := o.previewExtension(ctx, options, req)
		if change.UpToDate && change.Summary != "" {
			mu.Lock()
			defer mu.Unlock()
			found = append(found, change.Summary)
		}
		return change, err
	}
	return spec, func() []string {
		slices.Sort(found)
		if more := len(found) - 1; more > 0 {
			return []string{found[0], fmt.Sprintf("The same applies to %s more.", fleet.FormatCount(more, "node"))}
		}
		return found
	}
}

// checkClusterExtension refuses a change that a server of the cluster cannot take, whether or not the roll-out includes it.
func (o *Operations) checkClusterExtension(ctx context.Context, req operation.Request) error {
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil {
		return err
	}
	if err := o.rollouts.Precheck(ctx, req, o.extensionRollout()); err != nil {
		return err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: req.Cluster.ID})
	if err != nil {
		return err
	}
	if c.isRemoval() {
		return o.checkClusterHasExtension(ctx, req, c, servers)
	}

	// The roll-out has asked its nodes. If it leaves some out, they are asked here.
	askNodes := req.Options.(interface{ NodeSelector() string }).NodeSelector() != ""
	problems := make([]error, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		if s := servers[i]; !c.isOverriddenBy(s) {
			problems[i] = o.checkServerFits(ctx, req.Cluster, s, c, askNodes)
		}
	})
	return cmp.Or(problems...)
}

// checkServerFits refuses a change that s could not take at its next install or upgrade. A node that does not answer, or that is not
// asked, is judged by its record.
func (o *Operations) checkServerFits(ctx context.Context, cluster fleet.Cluster, s fleet.Server, c extensionChange, askNode bool) error {
	version, boot := cluster.NextTalos(), (*talos.BootInfo)(nil)
	if s.IsNode() {
		version = cmp.Or(s.TalosVersion, version)
	}
	if s.IsNode() && askNode {
		if b, err := o.BootInfo(ctx, s); err == nil {
			version, boot = b.Tag, &b
		}
	}
	return o.CheckExtensions(ctx, s, boot, version, fleet.ExtensionsOf(s, c.uses))
}

// checkClusterHasExtension refuses to remove an extension that is neither in the cluster's settings nor left over on its nodes.
func (o *Operations) checkClusterHasExtension(ctx context.Context, req operation.Request, c extensionChange, servers []fleet.Server) error {
	if c.changesSetting() {
		return nil
	}
	spec, postponed := o.collectPostponed()
	planned, unreachable, err := o.rollouts.PlanNodes(ctx, req, spec)
	if err != nil || len(planned)+len(unreachable)+len(postponed()) > 0 {
		return err
	}
	missing := fleet.Errorf(fleet.NotFound, "cluster %s has no extension %s", req.Cluster.Name, c.name)
	if i := slices.IndexFunc(servers, c.isOverriddenBy); i >= 0 {
		return missing.WithHint("it is installed directly on %s: %s", servers[i].Name, fleet.Command("extension remove --server", servers[i].Ref(), c.name))
	}
	return missing.WithHint("%s", listExtensionsHint())
}

func (o *Operations) clusterExtensionQuestion(ctx context.Context, req operation.Request) (q fleet.Question, err error) {
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil {
		return q, err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: req.Cluster.ID, WithoutFacts: true})
	if err != nil {
		return q, err
	}
	title := strings.ReplaceAll(c.describe(), "%", "%%") + " %s of " + req.Cluster.Name + "?"
	spec, postponed := o.collectPostponed()
	if q, err = o.rollouts.ConfirmationQuestion(ctx, req, spec, title, o.addPodPreviews); err != nil {
		return q, err
	}

	var notes []string
	switch {
	case q.Text == "" && c.changesSetting():
		notes = append(notes, "Only the setting changes, for servers that are installed later.")
		if len(postponed()) == 0 && slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.IsNode() }) {
			notes = append(notes, q.Title)
		}
		q = fleet.Question{Title: c.describe() + " cluster " + req.Cluster.Name + "?", Answers: []string{req.Cluster.Name}}
		q.Text = q.Title
	case q.Text != "" && req.Options.(interface{ NodeSelector() string }).NodeSelector() != "":
		notes = append(notes, "The setting is saved for the whole cluster: its other nodes get it at their next upgrade.")
	}
	notes = append(notes, postponed()...)
	var overriding []string
	for _, s := range servers {
		if c.isOverriddenBy(s) {
			overriding = append(overriding, s.Name)
		}
	}
	if len(overriding) > 0 {
		notes = append(notes, fmt.Sprintf("These servers keep their version of extension %s, which overrides the cluster's: %s.", c.name, fleet.JoinTruncated(overriding, maxNamesInSentence)))
	}

	req.UpdatePlan(func(plan *operation.NodePlan) { plan.Notes = append(plan.Notes, notes...) })
	if q.Text == "" {
		q.Title += operation.JoinSentences(notes)
	} else {
		q.Text += operation.JoinSentences(notes)
	}
	return q, nil
}

// checkServerExtension refuses a change that the server cannot take, or that is its cluster's to make.
func (o *Operations) checkServerExtension(ctx context.Context, req operation.Request) error {
	s := req.Server
	if !s.Assignment.Assigned() {
		return fleet.Errorf(fleet.Refused, "server %s is not assigned to a cluster", s.Name).WithCause(fleet.Cause{Code: fleet.CodeAssignment}).
			WithHint("assign it first: %s", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
	}
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil {
		return err
	}
	if c.isRemoval() && !c.changesSetting() && c.useIndex(req.Cluster.ID) >= 0 {
		return fleet.Errorf(fleet.Refused, "server %s inherits extension %s from its cluster", s.Name, c.name).
			WithHint("remove it from the cluster: %s", fleet.Command("extension remove --cluster", req.Cluster.Name, c.name))
	}
	if err := o.CheckVersionsUnlocked(ctx, req.Cluster); err != nil {
		return err
	}

	change, err := o.previewServerExtension(ctx, req)
	switch {
	case err != nil:
		return err
	case change.UpToDate && change.Summary == "" && c.isRemoval() && !c.changesSetting():
		return fleet.Errorf(fleet.NotFound, "server %s has no extension %s", s.Name, c.name).WithHint("%s", listExtensionsHint())
	case !s.IsNode() && !c.isRemoval():
		return o.checkServerFits(ctx, req.Cluster, s, c, false)
	case change.UpToDate || req.Options.(disruptionOptions).AllowsQuorumLoss():
		return nil
	}
	return o.CheckQuorumWithout(ctx, req, loseQuorumHint(req))
}

func (o *Operations) serverExtensionQuestion(ctx context.Context, req operation.Request) (q fleet.Question, err error) {
	c, err := o.loadExtensionChange(ctx, req)
	if err != nil {
		return q, err
	}
	change, err := o.previewServerExtension(ctx, req)
	if err != nil || change.UpToDate && !c.changesSetting() {
		return fleet.Question{Title: cmp.Or(change.Summary, describeUnchanged(req))}, err
	}

	q = fleet.Question{Title: c.describe() + " server " + req.Server.Name + "?", Answers: []string{req.Server.Name}}
	q.Text = q.Title
	if i := c.useIndex(req.Cluster.ID); i >= 0 {
		format := " It overrides version %s of cluster %s, and any later version there."
		if c.isRemoval() {
			format = " It gets version %s of cluster %s instead."
		}
		q.Text += fmt.Sprintf(format, c.uses[i].Extension.Version, req.Cluster.Name)
	}
	if change.UpToDate && change.Summary != "" {
		q.Text += " Only the setting changes." + req.Warn(change.Summary)
		return q, nil
	}
	if change.UpToDate {
		q.Text += " Only the setting changes: " + describeUnchanged(req) + "."
		return q, nil
	}
	downtime, err := o.describeDowntime(ctx, req)
	q.Text += " " + change.Summary + " " + downtime + req.Warn(change.Warnings...) + operation.JoinSentences(subtract(change.Notes, change.Warnings))
	return q, err
}

// describe returns the start of a question, up to its target: "Install extension hello v1.0.0 on".
func (c extensionChange) describe() string {
	if c.isRemoval() {
		return "Remove extension " + c.name + " from"
	}
	return "Install extension " + c.name + " " + c.to.Version + " on"
}

// describeUnchanged says why a server is not rebooted.
func describeUnchanged(req operation.Request) string {
	if !req.Server.IsNode() {
		return req.Server.Name + " is not a node yet, and gets the change when it is installed"
	}
	return req.Server.Name + " needs no change"
}
