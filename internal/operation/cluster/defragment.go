package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) defragmentWork() operation.Definition {
	return operation.Definition{Verb: verb.Defragment, Precheck: o.mayDefragment, Steps: operation.FixedSteps(
		workflow.Step{Name: "look at the members", Do: o.chooseMembers},
		workflow.Step{Name: "defragment one after the other", Do: o.defragmentEach},
	)}
}

func (o *Operations) mayDefragment(ctx context.Context, in operation.Request) error {
	_, err := o.fragmented(ctx, in)
	return err
}

// fragmented lists the members that are to be defragmented, the leader last: each is away for a moment, and a leader takes an election
// with it.
func (o *Operations) fragmented(ctx context.Context, in operation.Request) ([]etcd.Member, error) {
	e, err := o.Etcd.Status(ctx, in.Cluster.ID)
	if err != nil {
		return nil, err
	}
	options, chosen := in.Options.(verb.DefragmentOptions), e.Members
	if options.Member != "" {
		m, err := e.Find(options.Member)
		if err != nil {
			return nil, err
		}
		chosen = []etcd.Member{m}
	}
	if why := e.Unhealthy(); why != "" {
		return nil, e.Refuse("databases of etcd", "a member is defragmented only while all others are well, but "+why)
	}

	var all, leader []etcd.Member
	for _, m := range chosen {
		switch {
		case !options.Always && m.InUse*2 >= m.Size:
		case m.Leader:
			leader = append(leader, m)
		default:
			all = append(all, m)
		}
	}
	if all = append(all, leader...); len(all) == 0 {
		flags := append(verb.Defragment.Flags(in.Options), "--always")
		return nil, fleet.Errorf(fleet.Refused, "etcd of cluster %s: more than half of the database is in use, so this would free little", in.Cluster.Name).
			WithHint("to do it all the same: %s", fleet.Command("etcd defragment", in.Cluster.Name, flags...))
	}
	return all, nil
}

// defragmenting is what is left to do.
type defragmenting struct {
	Left []uint64  `json:"left"`          // members, in their order
	Told time.Time `json:"told,omitzero"` // just before the first of them was told to
	Size int64     `json:"size"`          // of its database then
}

const (
	defragmentKey  = "members"
	defragmentLook = 2 * time.Second
	defragmentTime = 5 * time.Minute // that a member may take which has not said that it is done
)

func (o *Operations) chooseMembers(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	all, err := o.fragmented(ctx, in)
	if err != nil {
		return err
	}
	var d defragmenting
	for _, m := range all {
		d.Left = append(d.Left, m.ID)
	}
	return run.Set(ctx, defragmentKey, d)
}

// defragmentEach goes from one to the next while etcd is well.
func (o *Operations) defragmentEach(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	var d defragmenting
	if _, err := run.Get(defragmentKey, &d); err != nil {
		return err
	}

	for {
		if err := o.LockControlPlane(ctx, run, in.Cluster); err != nil { // before it looks: what was seen without the place may have changed
			return err
		}
		e, err := o.Etcd.Status(ctx, in.Cluster.ID)
		if err != nil {
			return err
		}
		if why := e.Unhealthy(); why != "" {
			return workflow.Wait("etcd of "+in.Cluster.Name+" to be well: "+why, o.Paced(defragmentLook)).Within(o.Paced(2*defragmentTime)).
				Because(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at etcd: %s. Then: %s", fleet.Command("etcd status", in.Cluster.Name), operation.RetryCommand(run))
		}
		if len(d.Left) == 0 {
			if e.Alarmed {
				run.Warn(ctx, "%s. To have etcd take writes again: %s", e.Why, fleet.Command("etcd alarms", in.Cluster.Name, "--disarm"))
			}
			return nil
		}

		if i := slices.IndexFunc(e.Members, func(m etcd.Member) bool { return m.ID == d.Left[0] }); i >= 0 {
			if err := o.defragment(ctx, run, e, e.Members[i], &d); err != nil {
				return err
			}
		}
		d = defragmenting{Left: d.Left[1:]}
		if err := run.Set(ctx, defragmentKey, d); err != nil {
			return err
		}
	}
}

// defragment has a member do it, once: the call may be cut off, and the member works on.
func (o *Operations) defragment(ctx context.Context, run *workflow.Run, e etcd.Status, m etcd.Member, d *defragmenting) error {
	busy := workflow.Wait(m.Name()+" to be done", o.Paced(defragmentLook))

	if d.Told.IsZero() {
		d.Told, d.Size = o.Now(), m.Size
		if err := run.Set(ctx, defragmentKey, *d); err != nil {
			return err
		}
		err := o.Etcd.AtMember(ctx, &e.Cluster, m, func(ctx context.Context, n *talos.Node) error { return n.Defragment(ctx) })
		if fleet.KindOf(err) == fleet.Unavailable {
			return busy
		}
		if err != nil {
			return err
		}
		run.Log(ctx, "%s is done: %s of its %s were in use", m.Name(), megabytes(m.InUse), megabytes(d.Size))
		return nil
	}

	switch {
	case m.Size < d.Size:
		run.Log(ctx, "%s is done: its database had %s, and has %s now", m.Name(), megabytes(d.Size), megabytes(m.Size))
	case o.Now().Before(d.Told.Add(o.Paced(defragmentTime))):
		return busy
	default:
		run.Warn(ctx, "the database of %s did not get smaller within %s", m.Name(), fleet.FormatDuration(defragmentTime))
	}
	return nil
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
