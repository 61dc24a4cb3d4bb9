package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A control plane whose reset fails comes back with its old etcd, and says nothing of it. While that starts, its service waits like one that has no
// data. So it counts as empty only with another volume than before.

// step is what is next for a control plane that is to be empty.
type step string

const (
	isEmpty   step = "empty"
	isAwaited step = "awaited"
	isTold    step = "told"
)

// plight is how a control plane stands that is to be empty.
type plight struct {
	word
	boot   string       // id of its boot, "" if it does not answer
	volume talos.Volume // with its data of etcd
}

func (p ruin) next(now plight, told bool) step {
	back := p.Boot != "" && now.boot != p.Boot
	switch {
	case p.Empty:
		return isEmpty
	case now.boot == "" || now.err != nil, p.Boot == now.boot && told:
		return isAwaited
	case !back || etcd.HasData(now.etcd):
		return isTold
	case !awaitsData(now.etcd): // until then, its volumes may not all be found
		return isAwaited
	case p.Mark == "" && !now.volume.Told, now.volume.NewSince(p.Mark): // before Talos 1.8, only the service tells
		return isEmpty
	}
	return isTold
}

// emptyAll has Talos delete the data of etcd on all control planes. One that comes back with its data is told again.
func (o *Operations) emptyAll(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.recovering(ctx, run)
	if err != nil {
		return err
	}
	if _, err := o.Store.EtcdSnapshot(ctx, r.Snapshot); err != nil { // without it, all would be lost
		return err
	}
	planes, err := o.serversOf(ctx, r)
	if err != nil {
		return err
	}

	begun := slices.ContainsFunc(r.Planes, func(p ruin) bool { return !p.Ordered.IsZero() })
	var waits []string
	var order []fleet.Server
	for i, now := range o.plights(ctx, &cluster, planes) {
		p, name := &r.Planes[i], now.server.Name
		next := p.next(now, o.Now().Before(p.Ordered.Add(o.Paced(resetTakes))))
		if next == isEmpty {
			if !p.Empty {
				run.Log(ctx, "%s has no data of etcd any more", name)
			}
			p.Empty = true
			continue
		}
		waits = append(waits, name)
		if next == isTold {
			if p.Boot != "" {
				run.Warn(ctx, "%s still has its data of etcd: it is told once more", name)
			}
			p.Boot, p.Mark, p.Ordered = now.boot, now.volume.Mark(), o.Now()
			order = append(order, now.server)
		}
	}

	if len(order) > 0 {
		if err := o.stillRuined(ctx, run, begun); err != nil {
			return err
		}
		for i, p := range r.Planes { // that look takes seconds
			if slices.ContainsFunc(order, func(s fleet.Server) bool { return s.ID == p.Server }) {
				r.Planes[i].Ordered = o.Now()
			}
		}
	}
	if err := run.Set(ctx, recoveryKey, r); err != nil {
		return err
	}
	if err := o.emptyThese(ctx, run, cluster, order); err != nil || len(waits) == 0 {
		return err
	}
	return workflow.Wait(strings.Join(waits, ", ")+" to come back without data of etcd", o.Paced(recoverLook)).Within(o.Paced(emptyTime)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: waits}).
		WithHint("the snapshot %s is kept. Look at the screen of %s. When it is back: %s", r.Snapshot, waits[0], operation.RetryCommand(run))
}

// plights asks control planes how they stand.
func (o *Operations) plights(ctx context.Context, cluster *fleet.Cluster, planes []fleet.Server) []plight {
	all := make([]plight, len(planes))
	var asked sync.WaitGroup
	for i, s := range planes {
		asked.Go(func() { all[i].boot, _ = o.BootID(ctx, s) })
	}
	words := o.askAll(ctx, cluster, planes)
	asked.Wait()

	// The volumes are asked for last: an etcd that waits for its data has them all.
	operation.ForEachParallel(len(all), func(i int) {
		if all[i].word = words[i]; all[i].err == nil {
			all[i].volume, all[i].err = o.etcdVolume(ctx, *cluster, planes[i])
		}
	})
	return all
}

// etcdVolume returns the volume with a node's data of etcd.
func (o *Operations) etcdVolume(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (v talos.Volume, err error) {
	err = o.at(ctx, cluster, s, func(ctx context.Context, node *talos.Node) error {
		return talos.Look(ctx, func(ctx context.Context) error {
			all, err := node.Volumes(ctx)
			v, _ = talos.FindVolume(all, talos.EtcdVolume(all))
			return err
		})
	})
	return v, err
}

// emptyThese tells control planes to delete their data of etcd.
func (o *Operations) emptyThese(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, planes []fleet.Server) error {
	failed := make([]error, len(planes))
	operation.ForEachParallel(len(planes), func(i int) {
		failed[i] = o.at(ctx, cluster, planes[i], func(ctx context.Context, node *talos.Node) error { return talos.Look(ctx, node.WipeEtcd) })
	})
	for i, s := range planes {
		if failed[i] == nil {
			run.Log(ctx, "%s was told to delete the data of etcd and to reboot", s.Name)
		} else {
			run.Warn(ctx, "%s did not accept the order to delete the data of etcd: %s", s.Name, talos.ErrorText(talos.Reason(failed[i])))
		}
	}
	return cmp.Or(failed...)
}
