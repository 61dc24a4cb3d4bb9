package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane whose reset fails silently comes back with its old etcd. While that starts, its service looks like an etcd
// without data. So a control plane counts as wiped only if its volume differs from the previous one.

// wipeAction is what to do next with a control plane that must be wiped.
type wipeAction string

const (
	wipeDone    wipeAction = "empty"
	wipeWait    wipeAction = "awaited"
	wipeRequest wipeAction = "told"
)

// wipeObservation is the current state of a control plane that must be wiped.
type wipeObservation struct {
	etcdReport
	bootID string       // "" if it does not answer
	volume talos.Volume // holds its etcd data
}

func (s wipeState) nextAction(observed wipeObservation, justRequested bool) wipeAction {
	rebooted := s.BootID != "" && observed.bootID != s.BootID
	switch {
	case s.Wiped:
		return wipeDone
	case observed.bootID == "" || observed.err != nil, s.BootID == observed.bootID && justRequested:
		return wipeWait
	case !rebooted || etcd.HasData(observed.etcd):
		return wipeRequest
	case !isAwaitingBootstrap(observed.etcd): // until then, some volumes may not be discovered
		return wipeWait
	case s.VolumeFingerprint == "" && !observed.volume.HasStatus, observed.volume.RecreatedSince(s.VolumeFingerprint): // before Talos 1.8, only the service state is available
		return wipeDone
	}
	return wipeRequest
}

// wipeEtcdOnAll has Talos delete the etcd data on all control planes. It repeats the request for any that comes back with its data.
func (o *Operations) wipeEtcdOnAll(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.loadRecovery(ctx, run)
	if err != nil {
		return err
	}
	if _, err := o.Store.EtcdSnapshot(ctx, r.SnapshotID); err != nil { // without the snapshot, all data would be lost
		return err
	}
	planes, err := o.recoveryServers(ctx, r)
	if err != nil {
		return err
	}

	wipeStarted := slices.ContainsFunc(r.ControlPlanes, func(p wipeState) bool { return !p.RequestedAt.IsZero() })
	var pending []string
	var toWipe []fleet.Server
	for i, observed := range o.observeWipes(ctx, &cluster, planes) {
		p, name := &r.ControlPlanes[i], observed.server.Name
		next := p.nextAction(observed, o.Now().Before(p.RequestedAt.Add(o.Paced(resetGracePeriod))))
		if next == wipeDone {
			if !p.Wiped {
				run.Log(ctx, "%s no longer has etcd data", name)
			}
			p.Wiped = true
			continue
		}
		pending = append(pending, name)
		if next == wipeRequest {
			if p.BootID != "" {
				run.Warn(ctx, "%s still has its etcd data: repeating the request", name)
			}
			p.BootID, p.VolumeFingerprint, p.RequestedAt = observed.bootID, observed.volume.Fingerprint(), o.Now()
			toWipe = append(toWipe, observed.server)
		}
	}

	if len(toWipe) > 0 {
		if err := o.recheckBeforeWipe(ctx, run, wipeStarted); err != nil {
			return err
		}
		for i, p := range r.ControlPlanes { // the check above takes seconds
			if slices.ContainsFunc(toWipe, func(s fleet.Server) bool { return s.ID == p.ServerID }) {
				r.ControlPlanes[i].RequestedAt = o.Now()
			}
		}
	}
	if err := recoveryKey.Set(ctx, run, r); err != nil {
		return err
	}
	if err := o.requestEtcdWipe(ctx, run, cluster, toWipe); err != nil || len(pending) == 0 {
		return err
	}
	return o.WaitAtMost(strings.Join(pending, ", ")+" to come back without etcd data", recoverPollInterval, wipeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: pending}).
		WithHint("the snapshot %s is kept. Check the screen of %s. When it is back: %s", r.SnapshotID, pending[0], operation.RetryCommand(run))
}

func (o *Operations) observeWipes(ctx context.Context, cluster *fleet.Cluster, planes []fleet.Server) []wipeObservation {
	all := make([]wipeObservation, len(planes))
	var wg panics.WaitGroup
	for i, s := range planes {
		wg.Go(func() { all[i].bootID, _ = o.BootID(ctx, s) })
	}
	reports := o.queryEtcdServices(ctx, cluster, planes)
	wg.Wait()

	// Query the volumes last: once etcd waits for its bootstrap, all volumes have been discovered.
	operation.ForEachParallel(len(all), func(i int) {
		if all[i].etcdReport = reports[i]; all[i].err == nil {
			all[i].volume, all[i].err = o.etcdVolume(ctx, *cluster, planes[i])
		}
	})
	return all
}

func (o *Operations) etcdVolume(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (v talos.Volume, err error) {
	err = o.WithClusterNode(ctx, &cluster, s, func(ctx context.Context, node *talos.Node) error {
		all, err := node.Volumes(ctx)
		v, _ = talos.FindVolume(all, talos.EtcdVolumeName(all))
		return err
	})
	return v, err
}

func (o *Operations) requestEtcdWipe(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, planes []fleet.Server) error {
	errs := make([]error, len(planes))
	operation.ForEachParallel(len(planes), func(i int) {
		errs[i] = o.ChangeNode(ctx, &cluster, planes[i], func(ctx context.Context, node *talos.Node) error {
			return node.WipeEtcd(ctx)
		})
	})
	for i, s := range planes {
		if errs[i] == nil {
			run.Log(ctx, "asked %s to delete its etcd data and reboot", s.Name)
		} else {
			run.Warn(ctx, "%s rejected the request to delete its etcd data: %s", s.Name, talos.ErrorText(talos.UnwrapCallError(errs[i])))
		}
	}
	return cmp.Or(errs...)
}
