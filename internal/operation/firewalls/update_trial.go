package firewalls

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	ingressEffectDelay = 3 * time.Second // until the kernel has the rules of a new config
	trialConnections   = 3               // a single lost packet does not fail a trial
)

// ingressChange holds a node's configs before and after the change of its rules. They contain secrets.
type ingressChange struct {
	node           *talos.Node
	timeouts       probe.Timeouts
	version        string
	before         []byte
	running, boots []byte // they differ if the node has a staged config
	isStaged       bool
	isSourceKnown  bool // the node has named the manager's address
}

// updateNode changes the rules in a node's config, and nothing else: saved settings that nobody has applied stay out.
func (u *ingressUpdate) updateNode(ctx context.Context, m Member, onTrial bool) error {
	if _, trying, err := u.ActiveTrial(ctx, m.ID); err != nil {
		return err
	} else if trying || u.isBusy(m.ID) {
		return u.Wait("another change to "+m.Name+" to finish", ingressPollInterval)
	}
	node, err := u.ConnectWith(ctx, &u.plan.Cluster, m.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	change := ingressChange{node: node, timeouts: u.Prober.Timeouts}
	if err := u.prepareChange(ctx, m, &change); err != nil {
		return err
	}

	canTry := !fleet.IsNewerMinor("v1.10.0", change.version)
	switch {
	case bytes.Equal(change.running, change.before) && !change.isStaged:
	case change.isStaged || canTry && (onTrial || !change.isSourceKnown):
		err = u.tryRules(ctx, m, change)
	default:
		if err = change.apply(ctx, change.running, talos.ApplyNow); err == nil && onTrial {
			if err = u.connectAnew(ctx, m, change); fleet.KindOf(err) == fleet.Refused {
				_ = change.apply(ctx, change.before, talos.ApplyNow) // without a trial, the old connection is the only way back
			}
		}
	}
	if err != nil {
		return err
	}
	_, err = u.Observe(ctx, m.Server)
	return err
}

func (u *ingressUpdate) prepareChange(ctx context.Context, m Member, c *ingressChange) error {
	if err := u.Prober.Query(ctx, func(ctx context.Context) error {
		version, err := c.node.Version(ctx)
		c.version = version.Tag
		return err
	}); err != nil {
		return err
	}
	ctx, cancel := u.Prober.WithTimeout(ctx, probe.Config) // it answers, and may be busy
	defer cancel()
	running, persistent, err := c.node.MachineConfigs(ctx)
	if err != nil {
		return err
	}
	if c.isSourceKnown, err = u.checkManagerAllowed(ctx, m, c.node); err != nil {
		return err
	}

	ingress := u.plan.Ingress.Of(m.Assignment.Role)
	c.before = running
	if c.running, err = machineconfig.WithIngress(running, ingress, c.version, m.Wanted.Blocks); err != nil {
		return err
	}
	if err := c.checkSurvivesRollback(ctx); err != nil {
		return err
	}
	if c.boots = c.running; bytes.Equal(running, persistent) {
		return nil
	}
	if same, err := patches.Equivalent(running, persistent); same || err != nil {
		return err
	}
	c.isStaged = true
	c.boots, err = machineconfig.WithIngress(persistent, ingress, c.version, m.Wanted.Blocks)
	return err
}

// checkSurvivesRollback holds back rules that are too many for an old Talos, while the node may go back to its previous one by itself.
func (c ingressChange) checkSurvivesRollback(ctx context.Context) error {
	const old = machineconfig.LastTalosWithRuleLimit
	if machineconfig.RuleLimitReason(c.running, old) == "" || machineconfig.RuleLimitReason(c.before, old) != "" {
		return nil
	}
	boot, err := c.node.BootInfo(ctx)
	if err != nil || !boot.CanRollBack {
		return err
	}
	return fleet.Errorf(fleet.Unavailable, "it may still roll back to its previous Talos version")
}

// checkManagerAllowed asks the node for the manager's address, and stops before rules that leave it out.
func (u *ingressUpdate) checkManagerAllowed(ctx context.Context, m Member, node *talos.Node) (known bool, err error) {
	if !u.plan.IsOn() || u.plan.Facts.Manager.Unknown != "" {
		return true, nil
	}
	local, seen, err := addressSeenBy(ctx, node)
	switch {
	case err != nil || !seen.IsValid():
		return false, err
	case u.plan.Allows(m.Assignment.Role, fleet.TCP, firewall.TalosPort, seen):
		return true, nil
	case len(u.plan.Record.Settings.Manager) > 0:
		return false, shutOutError(u.plan.Cluster, seen.String())
	}
	return false, cmp.Or[error](u.RecordManagerAddress(ctx, u.plan.Cluster.ID, local, seen), workflow.Wait("new rules, because "+m.Name+" sees the manager at "+seen.String(), time.Millisecond))
}

// tryRules has a node keep the rules only if a new connection reaches it. If the manager is killed meanwhile, Talos takes them back.
// Any call but a trial ends a trial and leaves its config running, so a staged config can stay staged.
func (u *ingressUpdate) tryRules(ctx context.Context, m Member, c ingressChange) error {
	if err := u.Prober.Write(ctx, c.node.EnsurePersistentConfig); err != nil {
		return err
	}
	until := u.Now().Add(u.PacedTimeout(talos.TryTimeout) + u.Paced(u.Prober.TryTimeout()))
	trial := operation.Trial{Until: until, OperationID: u.run.ID(), ChangesNetwork: true, ByFirewall: true}
	if err := u.RecordTrial(ctx, m.ID, trial); err != nil {
		return err
	}
	if err := c.apply(ctx, c.running, talos.ApplyTry); err != nil {
		return err
	}

	if err := u.connectAnew(ctx, m, c); err != nil {
		if !c.isStaged && c.apply(ctx, c.before, talos.ApplyNow) == nil { // the old connection outlives the rules
			return cmp.Or(u.ClearTrial(ctx, m.ID), err)
		}
		return err
	}
	mode := talos.ApplyNow
	if c.isStaged {
		mode = talos.ApplyStaged
	}
	if err := c.apply(ctx, c.boots, mode); err != nil {
		return err
	}
	u.run.Log(ctx, "%s accepts new connections in try mode and keeps its rules", m.Name)
	return u.ClearTrial(ctx, m.ID)
}

// connectAnew returns nil if a new connection reaches a node that runs the new rules. Existing connections prove nothing.
func (u *ingressUpdate) connectAnew(ctx context.Context, m Member, c ingressChange) error {
	for attempt := range trialConnections {
		if !wait.Sleep(ctx, u.Paced(ingressEffectDelay)) {
			return ctx.Err()
		}
		running, err := u.readRunningConfig(ctx, m.Server)
		if fleet.KindOf(err) == fleet.Unavailable {
			continue
		}
		if err != nil {
			return err
		}
		if same, err := patches.Equivalent(running, c.running); same || err != nil {
			return err
		}
		if attempt > 0 { // it answers because the trial is over
			break
		}
		return u.WaitAtMost(m.Name+" to try its rules again", ingressPollInterval, ingressNodeTimeout)
	}

	return fleet.Errorf(fleet.Refused, "%s accepted no connection with its new rules, so no other node gets them. Talos v1.10 and later reverts them automatically", m.Name).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused, Address: m.Address(), Servers: []string{m.Name}}).
		WithHint("if the manager's address changes between connections, leave the Talos API open: %s", fleet.Command("cluster firewall", u.plan.Cluster.Name, "on", "--manager-cidr", firewall.WordEverywhere))
}

func (u *ingressUpdate) readRunningConfig(ctx context.Context, s fleet.Server) (running []byte, err error) {
	err = u.WithClusterNode(ctx, &u.plan.Cluster, s, func(ctx context.Context, node *talos.Node) error {
		running, err = node.MachineConfig(ctx)
		return err
	})
	return running, err
}

func (c ingressChange) apply(ctx context.Context, config []byte, mode talos.ApplyMode) error {
	timeout := c.timeouts.Timeout(probe.Config)
	if mode == talos.ApplyTry {
		timeout = c.timeouts.TryTimeout()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.node.ApplyConfig(ctx, config, mode)
}
