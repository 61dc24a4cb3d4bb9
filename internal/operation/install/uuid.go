package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A new mainboard has another UUID, so disks that Talos encrypted by nodeID no longer open. The manager records the UUID under
// which a server's Talos ran. META can give it back to Talos, which restores the node.

type recoverUUIDInput struct {
	UUID string `json:"uuid,omitempty"` // "" means the recorded one
}

// RecoverUUID starts an operation that boots a server into its rescue system, writes its former UUID to META, and boots the node
// again. An empty uuid means the recorded one. Nothing else on the disk is changed.
func (o *Operations) RecoverUUID(ctx context.Context, actor, ref, uuid string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	uuid = strings.ToLower(strings.TrimSpace(uuid))
	if uuid, err = resolveRecoveryUUID(s, uuid); err != nil {
		return fleet.Operation{}, err
	}
	if err := o.CheckBootFromDisk(ctx, s); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.RecoverUUID.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor, Input: recoverUUIDInput{uuid}})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, "give Talos on "+s.Name+" the UUID "+uuid+" again, by META")
}

// resolveRecoveryUUID checks that the server's UUID can be recovered, and returns the UUID to restore.
func resolveRecoveryUUID(s fleet.Server, uuid string) (string, error) {
	if s.State == fleet.Ready || s.State == fleet.Configured {
		return "", fleet.Errorf(fleet.Refused, "server %s runs as a node of its cluster, as far as is known; the rescue system would stop it without warning", s.Name).
			WithHint("if it does not run: its health is checked every minute; try again once it is unhealthy")
	}
	if uuid == "" {
		uuid = s.LastNodeUUID
	}
	switch {
	case uuid == "":
		return "", fleet.Errorf(fleet.Invalid, "it is not known by which UUID Talos ran on server %s", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeUUID}).
			WithHint("say it: %s. An earlier output of `talosctl get systeminformation` or of the Hetzner support has it", fleet.Command("server recover-uuid", s.Ref(), "--uuid", "UUID"))
	case !s.Assignment.Assigned():
		return "", fleet.Errorf(fleet.Refused, "server %s belongs to no cluster: there is no node to give its UUID back", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).
			WithHint("%s, with the cluster it ran in", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
	}
	return uuid, fleet.CheckUUID(s.Ref(), uuid)
}

// OverrideUUID records the UUID that the next install writes to META; "" means the board's own. The machine is not touched.
func (o *Operations) OverrideUUID(ctx context.Context, actor, ref, uuid string) (fleet.Server, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return s, err
	}
	if uuid = strings.ToLower(strings.TrimSpace(uuid)); uuid != "" {
		if err := fleet.CheckUUID(s.Ref(), uuid); err != nil {
			return s, err
		}
	}

	if s.IsNode() || s.State == fleet.Installing {
		return s, fleet.Errorf(fleet.Refused, "server %s runs as a node with UUID %s: another one would make its encrypted disks unreadable", s.Name, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("take it out of its cluster and install it again; or, after a new mainboard: %s", fleet.Command("server recover-uuid", s.Ref()))
	}

	s.UUIDOverride = uuid
	if uuid != "" {
		if err := o.checkUUIDUnique(ctx, s); err != nil {
			return s, err
		}
	}

	if err := o.Store.SetUUIDOverride(ctx, s.ID, uuid); err != nil {
		return s, err
	}
	text := "the next install has META give Talos on " + s.Name + " UUID " + uuid
	if uuid == "" {
		text = "the next install leaves Talos on " + s.Name + " the UUID of its board"
	}
	return s, o.Audit(ctx, actor, "server.override-uuid", "server", s.ID, text)
}

func (o *Operations) recoverUUIDDefinition() operation.Definition {
	steps := append(o.rescueSteps(),
		workflow.Step{Name: "find the disk of Talos", Do: o.ServerStep(o.findTalosDisk)},
		workflow.Step{Name: "write the UUID", Do: o.ServerStep(o.writeUUID), Timeout: rescueStepTimeout},
		workflow.Step{Name: "boot Talos", Do: o.bootTalos, Timeout: rescueStepTimeout},
		workflow.Step{
			Name: "wait for the node", Do: o.DriverStep(o.waitForRecoveredNode), Timeout: operation.RestartStepTimeout,
		},
		workflow.Step{Name: stepWaitKubernetes, Do: o.ServerStep(o.waitForNodeReady)},
		workflow.Step{Name: stepLabel, Do: o.ServerStep(o.labelNode)},
	)
	return operation.Definition{
		Verb: verb.RecoverUUID, Steps: operation.FixedSteps(steps...), SkippableSteps: o.joinSkipRules(), RetryPoint: o.rescueRetryPoint(verb.RecoverUUID),
		OnFail: o.cleanUpRescue, OnCancel: o.cleanUpRescue, NeedsNoCleanup: nothingToDisarmFunc(steps),
	}
}

// findTalosDisk finds the disk that Talos boots from: the disk of the last install, or else the only one with a META partition.
func (o *Operations) findTalosDisk(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	var found []fleet.Disk
	for _, d := range s.Facts.Disks {
		if slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == "META" }) {
			found = append(found, d)
		}
	}

	if i := slices.IndexFunc(found, func(d fleet.Disk) bool { return d.ID() != "" && d.ID() == s.Installed.Disk }); i >= 0 {
		found = found[i : i+1]
	}
	switch len(found) {
	case 0:
		return fleet.Errorf(fleet.Refused, "no disk of server %s has a Talos on it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: s.Facts.Disks}).
			WithHint("its disks are %s. There is nothing to give its UUID back: %s", fleet.DescribeDisks(s.Facts.Disks), fleet.Command("server install", s.Ref()))
	case 1:
		run.Log(ctx, "Talos is on disk %s", fleet.DescribeDisks(found))
		return installStateKey.Set(ctx, run, installState{Disk: found[0], Firmware: s.Facts.Firmware})
	}

	return fleet.Errorf(fleet.Refused, "several disks of server %s have a Talos on them: %s", s.Name, fleet.DescribeDisks(found)).
		WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: found}).
		WithHint("take the other ones out, or wipe them in the rescue system (%s): talosctl cannot tell either which one boots", fleet.Command("server ssh", s.Ref()))
}

// writeUUID writes the UUID to META, unless the board already has it.
func (o *Operations) writeUUID(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	var in recoverUUIDInput
	if err := run.Input(&in); err != nil {
		return err
	}

	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	uuid := in.UUID
	if s.Facts.UUID == uuid && s.UUIDOverride == "" {
		run.Log(ctx, "the board's UUID is %s: there is nothing to recover", uuid)
		return nil
	}

	s.UUIDOverride = uuid
	if err := o.checkUUIDUnique(ctx, s); err != nil {
		return err
	}
	_, session, disk, err := o.connectAndFindDisk(ctx, run, s, state)
	if err != nil {
		return err
	}
	defer session.Close()

	meta, err := session.WriteMeta(ctx, disk, rescue.Meta{rescue.MetaUUIDOverride: uuid})
	if err != nil {
		return err
	}
	run.Log(ctx, "the board's UUID is %s; META gives Talos %s, by which it ran: what it encrypted by nodeID opens again. META holds %s", s.Facts.UUID, uuid, meta)

	if err := o.Store.SetUUIDOverride(ctx, s.ID, uuid); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "server.override-uuid", "server", s.ID,
		fmt.Sprintf("META gives %s UUID %s, by which its Talos ran, in place of %s of its new board", s.Name, uuid, s.Facts.UUID))
}

// waitForRecoveredNode waits for the node to answer with its cluster's certificates and the old UUID.
func (o *Operations) waitForRecoveredNode(
	ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver,
) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()

	var id talos.Identity
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) error {
		id, err = node.Identity(ctx)
		return err
	})
	switch {
	case err == nil && id.UUID != s.NodeUUID():
		return fleet.Errorf(fleet.Refused, "the node at %s has UUID %s, META was to give it %s", s.Address(), id.UUID, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
			WithHint("another disk may have booted, or another machine answers: look at the server's screen. Then: %s", operation.RetryCommand(run))
	case err == nil:
		run.Log(ctx, "node %s runs by UUID %s again", id.Hostname, id.UUID)
		return o.RecordNodeUUID(ctx, s, id.UUID)
	case fleet.KindOf(err) != fleet.Unavailable:
		return err
	}

	hint := fleet.Advicef("look at the server's screen: it says whether its disks open. If they were encrypted by another UUID: %s", fleet.Command("server recover-uuid", s.Ref(), "--uuid", "UUID"))
	nextAction, last, err := o.escalateTalosBoot(ctx, run, s, driver, hint)
	if err != nil {
		return err
	}
	return o.Wait("node "+s.Hostname()+" to answer with the cluster's certificates"+nextAction, nodePollInterval).
		WithTimeout(o.pauseTimeoutAfter(run, last, nodeStartTimeout)).WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("%s", hint)
}
