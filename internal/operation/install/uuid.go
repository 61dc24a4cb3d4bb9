package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/privatelink"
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
	return op, o.AuditRequested(ctx, op, "restore the UUID of "+s.Name+" to "+uuid+" in META")
}

// resolveRecoveryUUID checks that the server's UUID can be recovered, and returns the UUID to restore.
func resolveRecoveryUUID(s fleet.Server, uuid string) (string, error) {
	if s.State == fleet.Ready || s.State == fleet.Configured {
		return "", fleet.Errorf(fleet.Refused, "server %s was last seen running as a node; the rescue system would stop it without warning", s.Name).
			WithHint("if it is down, try again once it shows as unhealthy: health is checked every minute")
	}
	if uuid == "" {
		uuid = s.LastNodeUUID
	}
	switch {
	case uuid == "":
		return "", fleet.Errorf(fleet.Invalid, "the previous Talos UUID of server %s is unknown", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeUUID}).
			WithHint("specify it: %s. Find it in earlier output of `talosctl get systeminformation`, or ask Hetzner support", fleet.Command("server recover-uuid", s.Ref(), "--uuid", "UUID"))
	case !s.Assignment.Assigned():
		return "", fleet.Errorf(fleet.Refused, "server %s is not assigned to a cluster: there is no node UUID to recover", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).
			WithHint("%s, with its previous cluster", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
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
		return s, fleet.Errorf(fleet.Refused, "server %s runs as a node with UUID %s: changing it would make its encrypted disks unreadable", s.Name, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("detach it from its cluster and reinstall it. Or, after a mainboard replacement: %s", fleet.Command("server recover-uuid", s.Ref()))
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
	text := "the next install of " + s.Name + " uses a META override with UUID " + uuid
	if uuid == "" {
		text = "the next install of " + s.Name + " uses the mainboard's UUID"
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
		workflow.Step{Name: stepWaitKubernetes, Do: o.ServerStep(o.waitForNodeReady), Timeout: privatelink.StepTimeout},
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
		return fleet.Errorf(fleet.Refused, "no disk of server %s has Talos installed", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: s.Facts.Disks}).
			WithHint("its disks are %s. There is no UUID to recover; install it: %s", fleet.DescribeDisks(s.Facts.Disks), fleet.Command("server install", s.Ref()))
	case 1:
		run.Log(ctx, "Talos is on disk %s", fleet.DescribeDisks(found))
		return installStateKey.Set(ctx, run, installState{Disk: found[0], Firmware: s.Facts.Firmware})
	}

	return fleet.Errorf(fleet.Refused, "several disks of server %s have Talos installed: %s", s.Name, fleet.DescribeDisks(found)).
		WithCause(fleet.Cause{Code: fleet.CodeNoDisk, Disks: found}).
		WithHint("remove the other disks, or wipe them in the rescue system (%s): it is unclear which one boots", fleet.Command("server ssh", s.Ref()))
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
		run.Log(ctx, "the mainboard's UUID is %s: there is nothing to recover", uuid)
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
	run.Log(ctx, "the mainboard's UUID is %s; META restores the previous %s, so disks encrypted with nodeID unlock again. META holds %s", s.Facts.UUID, uuid, meta)

	if err := o.Store.SetUUIDOverride(ctx, s.ID, uuid); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "server.override-uuid", "server", s.ID,
		fmt.Sprintf("META restores the UUID of %s to %s, overriding the new mainboard's %s", s.Name, uuid, s.Facts.UUID))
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
	err = o.Prober.Query(ctx, func(ctx context.Context) error {
		id, err = node.Identity(ctx)
		return err
	})
	switch {
	case err == nil && id.UUID != s.NodeUUID():
		return fleet.Errorf(fleet.Refused, "the node at %s has UUID %s, but META should have set %s", s.Address(), id.UUID, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).
			WithHint("another disk may have booted, or it is a different machine: check the server's screen. Then: %s", operation.RetryCommand(run))
	case err == nil:
		run.Log(ctx, "node %s is running with UUID %s again", id.Hostname, id.UUID)
		return o.RecordNodeUUID(ctx, s, id.UUID)
	case fleet.KindOf(err) != fleet.Unavailable:
		return err
	}

	hint := fleet.Advicef("check on the server's screen whether its disks unlock. If they were encrypted with another UUID: %s", fleet.Command("server recover-uuid", s.Ref(), "--uuid", "UUID"))
	nextAction, last, err := o.escalateTalosBoot(ctx, run, s, driver, hint)
	if err != nil {
		return err
	}
	return o.Wait("node "+s.Hostname()+" to respond with the cluster's certificates"+nextAction, nodePollInterval).
		WithTimeout(o.pauseTimeoutAfter(run, last, nodeStartTimeout)).WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("%s", hint)
}
