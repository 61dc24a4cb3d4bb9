package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// ruins are the control planes of a cluster whose etcd is to be recovered.
type ruins struct {
	etcd.Status
	answer []word            // Talos of these answers
	silent map[string]string // names of those that do not, and of members that are no server here, with why
}

// data are those that have data of etcd.
func (r ruins) data() (all []word) {
	return slices.DeleteFunc(slices.Clone(r.answer), func(w word) bool { return !etcd.HasData(w.etcd) })
}

// mayRecover refuses while etcd has its quorum or may have it again, and while nobody said what is lost.
func (o *Operations) mayRecover(ctx context.Context, in operation.Request) error {
	_, err := o.judge(ctx, in, "")
	return err
}

// judge is mayRecover for who may have a snapshot already, and says what there is to recover.
func (o *Operations) judge(ctx context.Context, in operation.Request, kept string) (ruins, error) {
	r, err := o.ruins(ctx, in.Cluster)
	if err != nil {
		return r, err
	}
	wanted, err := o.snapshotIn(ctx, in)
	if err != nil {
		return r, err
	}
	options := in.Options.(verb.RecoverOptions)
	if err := r.refuseWell(); err != nil && (wanted.ID == "" || !options.RollBack) {
		if wanted.ID != "" {
			options.RollBack = true
			err = err.WithHint("it says how it does: %s. To go back to the snapshot all the same, and lose what etcd has now: %s",
				fleet.Command("etcd status", r.Cluster.Name), fleet.Command(verb.Recover.Command(), r.Cluster.Name, verb.Recover.Flags(options)...))
		}
		return r, err
	}
	if err := r.lost(in); err != nil {
		return r, err
	}
	if kept == "" && wanted.ID == "" && len(r.data()) == 0 {
		return r, o.nothingLeft(ctx, in)
	}
	return r, o.nobodyElse(ctx, r)
}

// nothingLeft refuses to recover from nothing, and says which snapshot there is.
func (o *Operations) nothingLeft(ctx context.Context, in operation.Request) error {
	refused := fleet.Errorf(fleet.Refused, "no control plane of cluster %s that answers has data of etcd", in.Cluster.Name).WithCause(fleet.Cause{Code: fleet.CodeEtcd})
	kept, err := o.Store.EtcdSnapshots(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	if len(kept) == 0 {
		return refused.WithHint("bring back one that has: %s", fleet.Command("cluster health", in.Cluster.Name))
	}
	options := in.Options.(verb.RecoverOptions)
	options.Snapshot = kept[0].ID
	return refused.WithHint("the manager keeps a snapshot of %s: %s", kept[0].MadeAt.Format(time.DateTime), fleet.Command(verb.Recover.Command(), in.Cluster.Name, verb.Recover.Flags(options)...))
}

// snapshotIn is the one that somebody wants a cluster recovered from, none if nobody chose one.
func (o *Operations) snapshotIn(ctx context.Context, in operation.Request) (s fleet.EtcdSnapshot, err error) {
	id := in.Options.(verb.RecoverOptions).Snapshot
	if id == "" {
		return s, nil
	}
	if s, err = o.Store.EtcdSnapshot(ctx, id); err == nil && s.ClusterID != in.Cluster.ID {
		err = fleet.Errorf(fleet.Refused, "snapshot %s is of another cluster than %s", id, in.Cluster.Name)
	}
	return s, err
}

// ruins asks all control planes of a cluster, and whoever is a member besides.
func (o *Operations) ruins(ctx context.Context, cluster fleet.Cluster) (r ruins, err error) {
	planes, err := o.Etcd.Candidates(ctx, cluster)
	if err != nil {
		return r, err
	}
	var words []word
	var asked sync.WaitGroup // with the other look: who is off takes seconds to say nothing, and a person waits
	asked.Go(func() { words = o.askAll(ctx, &cluster, planes) })
	r.Status, err = o.Etcd.Status(ctx, cluster.ID)
	asked.Wait()
	if err != nil {
		return r, err
	}
	r.silent = map[string]string{}
	for _, w := range words {
		member := slices.ContainsFunc(r.Members, func(m etcd.Member) bool { return m.Hostname == w.server.Hostname() })
		switch {
		case w.err == nil:
			r.answer = append(r.answer, w)
		case w.server.IsNode() || member: // the install of another one has not come so far that it could have data
			r.silent[w.server.Name] = talos.ErrorText(w.err)
		}
	}

	for _, m := range r.Members {
		known := slices.ContainsFunc(r.Servers, func(s fleet.Server) bool { return s.Hostname() == m.Hostname })
		if !known && !m.Replaced {
			r.silent[m.Name()] = "it is no server of this cluster by our records"
		}
	}
	return r, ctx.Err()
}

// refuseWell refuses an etcd that has its quorum, or has as many members as it needs for one.
func (r ruins) refuseWell() *fleet.Error {
	name := r.Cluster.Name
	running, voters := r.Health.Running, r.Health.Voters
	if voters == 0 { // nobody has ever told of members
		voters = len(r.answer) + len(r.silent)
		for _, w := range r.answer {
			if w.etcd.State == "Running" {
				running++
			}
		}
	}
	needed := voters/2 + 1

	refused := func(text string, args ...any) *fleet.Error {
		return fleet.Errorf(fleet.Refused, "etcd of cluster %s %s", name, fmt.Sprintf(text, args...)).WithCause(fleet.Cause{Code: fleet.CodeEtcd})
	}
	_, leads := r.Leader()
	switch {
	case leads || r.Why == "" || r.Alarmed:
		return refused("has its quorum: there is nothing to recover").WithHint("it says how it does: %s", fleet.Command("etcd status", name))
	case running >= needed:
		return refused("has no leader, but %d of %d members run and %d are needed: they choose one as soon as they reach each other", running, voters, needed).
			WithHint("look at the network between the control planes, and again in a minute: %s", fleet.Command("etcd status", name))
	}
	return nil
}

// stillRuined refuses to delete more data once etcd has its quorum again. To fetch a snapshot may take long, and before the first deletion nothing is
// lost yet: so it also refuses to begin where somebody is back who was said to be lost, and may have what is newest. If
// nobody is, the lost ones are given up.
func (o *Operations) stillRuined(ctx context.Context, run *workflow.Run, begun bool) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	now, err := o.ruins(ctx, in.Cluster)
	if err != nil {
		return err
	}
	options := in.Options.(verb.RecoverOptions)
	if well := now.refuseWell(); well != nil && !options.RollBack {
		return well
	}

	lost := options.LostServers()
	back := func(name string) bool {
		return slices.ContainsFunc(now.answer, func(w word) bool { return w.server.Name == name })
	}
	i := slices.IndexFunc(lost, back)
	if begun {
		return nil
	}
	if i < 0 {
		return o.giveUp(ctx, run, now, lost)
	}
	name := lost[i]
	options.Lost = strings.Join(slices.DeleteFunc(lost, back), ",")
	return fleet.Errorf(fleet.Refused, "%s was said to be lost, and answers again: its data of etcd may be the newest", name).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{name}}).
		WithHint("nothing is deleted yet. If etcd does not recover by itself, begin anew: %s", fleet.Command(verb.Recover.Command(), in.Cluster.Name, verb.Recover.Flags(options)...))
}

// lost refuses while a control plane is silent that nobody has named as lost, and where one is named that answers.
func (r ruins) lost(in operation.Request) error {
	options := in.Options.(verb.RecoverOptions)
	named := options.LostServers()
	for _, name := range named {
		if _, silent := r.silent[name]; !silent {
			return fleet.Errorf(fleet.Invalid, "%s is no control plane of cluster %s that is lost: it answers, or there is none of this name", name, in.Cluster.Name).
				WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look who answers: %s", fleet.Command("cluster health", in.Cluster.Name))
		}
	}

	var left []string
	for name := range r.silent {
		givenUp := slices.ContainsFunc(r.Servers, func(s fleet.Server) bool { return s.Name == name && s.IsLost() })
		if !slices.Contains(named, name) && !givenUp {
			left = append(left, name)
		}
	}
	if len(left) == 0 {
		return nil
	}
	slices.SortFunc(left, fleet.CompareNames)
	all := strings.Join(slices.SortedFunc(slices.Values(append(named, left...)), fleet.CompareNames), ",")
	options.Lost = all
	v := verb.Of(in.Kind)
	return fleet.Errorf(fleet.Refused, "%s may still have data of etcd of cluster %s, and does not answer (%s)", left[0], in.Cluster.Name, r.silent[left[0]]).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: left}).
		WithHint("bring it back first: %s. Only if nothing can: %s", r.switchOn(left[0]), fleet.Command(v.Command(), in.Cluster.Name, v.Flags(options)...))
}

// switchOn says how a control plane gets its power back.
func (r ruins) switchOn(name string) fleet.Advice {
	rented := slices.ContainsFunc(r.Servers, func(s fleet.Server) bool { return s.Name == name && s.Provider != fleet.Manual })
	if !rented {
		return fleet.Advicef("switch it on")
	}
	return fleet.Advicef("%s", fleet.Command("server power", name, "on"))
}

// nobodyElse refuses while another operation is at work on the cluster or one of its control planes: it may be waiting for the quorum, and would
// go on in the middle.
func (o *Operations) nobodyElse(ctx context.Context, r ruins) error {
	all, err := o.Store.Operations(ctx, store.OperationFilter{Active: true, ClusterID: r.Cluster.ID})
	if err != nil {
		return err
	}
	for _, op := range all {
		plane := slices.ContainsFunc(r.Servers, func(s fleet.Server) bool { return s.ID == op.ServerID })
		if op.Kind == verb.Recover.Kind || op.ServerID != "" && !plane {
			continue
		}
		return fleet.Errorf(fleet.Refused, "another operation works on cluster %s: %s", r.Cluster.Name, verb.Of(op.Kind).Noun).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("cancel it, so that it does not go on in the middle: %s", fleet.Command("operation cancel", op.ID))
	}
	return nil
}
