package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// recreateVolumes deletes the volumes whose encryption changes. Talos recreates them at its next boot.
func (o *Operations) recreateVolumes(ctx context.Context, run *workflow.Run, req operation.Request) error {
	progress, err := encryptStateKey.Get(run)
	if err != nil || len(progress.VolumesToRecreate) == 0 {
		return run.NotNeeded(err)
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	if state.RequestedAt.IsZero() { // not yet requested; decide by the current state
		plan, err := o.planEncryption(ctx, req)
		if err == nil {
			err = o.checkEncryptPlan(ctx, req, plan)
		}
		if err != nil {
			return o.waitIfUnavailable(req, err)
		}
		if progress.VolumesToRecreate = plan.volumesToRecreate(); len(progress.VolumesToRecreate) == 0 {
			return encryptStateKey.Set(ctx, run, progress)
		}
		if err := o.checkWorkloads(ctx, run, req, stopOfEncryption(req, progress.VolumesToRecreate)); err != nil {
			return err
		}
		if slices.Contains(progress.VolumesToRecreate, stateVolume) && plan.configSource != "" {
			if err := o.issueConfigCode(ctx, run, req, plan.configSource); err != nil {
				return err
			}
		}
		if err := encryptStateKey.Set(ctx, run, progress); err != nil {
			return err
		}
	}
	return o.requestShutdownOnce(ctx, run, req, false, func() error { return o.deleteVolumes(ctx, run, req, progress.VolumesToRecreate) })
}

// issueConfigCode writes a new one-time code to the node, so that it can fetch its machine config again.
func (o *Operations) issueConfigCode(ctx context.Context, run *workflow.Run, req operation.Request, source string) error {
	s, code := req.Server, rand.Text()
	if _, err := o.Store.CreateConfigCode(ctx, store.ConfigCode{
		ServerID: s.ID, OperationID: run.ID(), CodeHash: operation.HashConfigCode(code), UUID: s.NodeUUID(), NoCode: !strings.Contains(source, "${code}"),
		CreatedAt: o.Now(), ExpiresAt: o.Now().Add(operation.ConfigFetchWindow),
	}); err != nil {
		return err
	}
	return o.ChangeNode(ctx, &req.Cluster, s, func(ctx context.Context, node *talos.Node) error {
		return node.WriteConfigCode(ctx, code)
	})
}

// deleteVolumes has Talos delete the volumes and reboot. A node that keeps its machine config first gets the new encryption
// staged for its next boot.
func (o *Operations) deleteVolumes(ctx context.Context, run *workflow.Run, req operation.Request, volumes []string) error {
	node, err := o.Connect(ctx, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	reset := talos.ResetOptions{Volumes: volumes}
	if reset.LeaveEtcd, err = o.shouldLeaveEtcdFirst(ctx, req, node, volumes); err != nil {
		return err
	}

	var running []byte
	if !slices.Contains(volumes, stateVolume) {
		if running, err = o.stageEncryption(ctx, req, node); err != nil {
			return err
		}
	}
	if err := o.Store.SetVolumeConfig(ctx, req.Server.ID, nil); err != nil { // they are read again afterwards
		return err
	}
	run.Log(ctx, "Talos is deleting %s", strings.Join(volumes, " and "))
	err = o.Prober.Write(ctx, func(ctx context.Context) error { return node.Reset(ctx, reset) })
	if running != nil && talos.IsRejectedByNode(err) { // refused: unstage, or the next boot would not find the disks as configured
		return cmp.Or(o.Prober.Write(ctx, func(ctx context.Context) error { return node.ApplyConfig(ctx, running, talos.ApplyNow) }), err)
	}
	return err
}

// stageEncryption stages the new disk encryption for the node's next boot, and returns the running config.
func (o *Operations) stageEncryption(ctx context.Context, req operation.Request, node *talos.Node) (running []byte, err error) {
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	version, err := node.Version(ctx)
	if err != nil {
		return nil, err
	}
	if running, err = node.MachineConfig(ctx); err != nil {
		return nil, err
	}
	nodeDiff, err := o.layers.DiffNode(ctx, req.Server, running, version.Tag)
	if err != nil {
		return nil, err
	}
	next, err := diff.WithEncryptionOf(running, nodeDiff.WantedWithEncryption)
	if err == nil {
		err = node.ApplyConfig(ctx, next, talos.ApplyStaged)
	}
	return running, nodeDiff.RedactError(err)
}

// includesEtcdVolume reports whether one of the named volumes holds the etcd data.
func includesEtcdVolume(names []string, all []talos.Volume) bool {
	return slices.Contains(names, talos.EtcdVolumeName(all))
}

// shouldLeaveEtcdFirst reports whether a control plane loses its etcd data with these volumes and can leave etcd beforehand.
func (o *Operations) shouldLeaveEtcdFirst(ctx context.Context, req operation.Request, node *talos.Node, volumes []string) (bool, error) {
	if !operation.HasVote(req) {
		return false, nil
	}
	all, err := node.Volumes(ctx)
	if err != nil || !includesEtcdVolume(volumes, all) {
		return false, err
	}
	return o.canLeaveEtcdGracefully(ctx, req, false)
}

// redeliverConfig gets the machine config back onto a node whose STATE was recreated. Most nodes fetch it. A node without a
// config URL waits in maintenance mode, and is sent the config once it is verified to be the server.
func (o *Operations) redeliverConfig(ctx context.Context, run *workflow.Run, req operation.Request) error {
	progress, err := encryptStateKey.Get(run)
	if err != nil || !slices.Contains(progress.VolumesToRecreate, stateVolume) {
		return run.NotNeeded(err)
	}
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}

	s := req.Server
	boot, bootErr := o.BootID(ctx, s)
	if bootErr == nil && boot != state.BootID {
		run.Log(ctx, "%s has its machine config", s.Name)
		return o.Store.RevokeConfigCode(ctx, s.ID)
	}
	what := "to stop its services"
	if bootErr != nil {
		what = "to request its machine config"
		if probe := o.Prober.Talos(ctx, s); probe.Err == nil && !probe.Configured {
			if o.Now().Sub(progress.PushedAt) > o.PacedTimeout(leaveMaintenanceTimeout) {
				if err := o.pushConfigInMaintenance(ctx, run, req, probe.Fingerprint); err != nil {
					return err
				}
				progress.PushedAt = o.Now()
				if err := encryptStateKey.Set(ctx, run, progress); err != nil {
					return err
				}
			}
			what = "to accept its machine config"
		}
	}
	if configCode, err := o.Store.ConfigCodeOfServer(ctx, s.ID); err == nil && configCode.OperationID == run.ID() && configCode.Refusal != "" {
		what += " (refused: " + configCode.Refusal + ")"
	}
	return o.WaitAtMost("Talos on "+s.Name+" "+what, bootPollInterval, wipeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
		WithHint("check the server's screen. To keep waiting: %s. To reinstall it: %s, then %s",
			operation.RetryCommand(run), fleet.Command("server reset", s.Ref()), fleet.Command("server install", s.Ref()))
}

const (
	leaveMaintenanceTimeout  = time.Minute     // how long a machine may stay in maintenance mode after getting a config
	hardwareDiscoveryTimeout = 2 * time.Minute // for Talos to find all disks and network cards
)

// pushConfigInMaintenance sends the server's config to the machine in maintenance mode, after verifying that it is that server.
func (o *Operations) pushConfigInMaintenance(ctx context.Context, run *workflow.Run, req operation.Request, fingerprint string) error {
	node, err := talos.OpenMaintenance(ctx, req.Server.Address(), fingerprint, o.ClientDialer())
	if err != nil {
		return err
	}
	defer node.Close()
	var facts fleet.Facts
	if err := o.Prober.Query(ctx, func(ctx context.Context) (err error) {
		facts, err = node.Facts(ctx)
		return err
	}); err != nil {
		return o.waitIfUnavailable(req, err)
	}
	if err := operation.CheckSameMachine(req.Server, facts); err != nil {
		if o.Now().Sub(run.StepStarted()) > o.PacedTimeout(wipeTimeout) {
			return err
		}
		return o.WaitAtMost("the machine to detect its hardware ("+err.Error()+")",
			bootPollInterval, wipeTimeout+hardwareDiscoveryTimeout)
	}
	rendered, err := o.Renderer.MachineConfig(ctx, req.Server)
	if err != nil {
		return err
	}
	return o.Prober.Write(ctx, func(ctx context.Context) error {
		reply, err := node.ApplyAuto(ctx, rendered.YAML)
		if err == nil {
			run.Log(ctx, "sent the machine config to %s in maintenance mode: %s", req.Server.Name, reply)
		}
		return err
	})
}
