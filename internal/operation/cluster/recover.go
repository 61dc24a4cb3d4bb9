package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster whose etcd has lost its quorum for good gets another etcd, from the newest data that is left:
//
//	look who answers → keep a snapshot → delete the data of etcd on all → start it from the snapshot on one → the others join
//
// From the first deletion on, the snapshot in the store is all there is: it stays there whatever happens, and a recovery that stopped begins
// again with it.

func (o *Operations) recoverWork() operation.Definition {
	return operation.Definition{Verb: verb.Recover, Precheck: o.mayRecover, Confirmation: o.askRecover, RetryPoint: o.recoverAgain, Steps: operation.FixedSteps(
		workflow.Step{Name: firstLook, Do: o.lookAtRuins},
		workflow.Step{Name: "keep a snapshot", Do: unlessRunning(o.keepSnapshot), Long: transferTime},
		workflow.Step{Name: "delete the data of etcd", Do: unlessRunning(o.emptyAll)},
		workflow.Step{Name: "start etcd from the snapshot", Do: unlessRunning(o.startFromSnapshot), Long: transferTime},
		workflow.Step{Name: "wait for etcd", Do: o.awaitMembers},
		workflow.Step{Name: "wait for the Kubernetes API", Do: o.waitAPI},
		workflow.Step{Name: "restart the kubelets", Do: o.restartKubelets},
		workflow.Step{Name: restartSystem, Do: o.restartSystemPods},
		workflow.Step{Name: "wait for the nodes", Do: o.awaitNodes},
	)}
}

const (
	firstLook   = "look at the control planes"
	recoveryKey = "recovery"
	retriedKey  = "retried"

	recoverLook  = 2 * time.Second
	emptyTime    = 30 * time.Minute // for pods to stop, and for boards that start slowly
	resetTakes   = 2 * time.Minute  // until a node that was told to begin anew has stopped
	startTakes   = 20 * time.Second // until etcd has taken the snapshot
	joinTime     = 20 * time.Minute // for all: etcd takes one learner at a time
	transferTime = 20 * time.Minute // of a snapshot
)

// recovery is what is written down of one.
type recovery struct {
	Planes   []ruin    `json:"planes"`
	Lost     []string  `json:"lost,omitempty"`
	Snapshot string    `json:"snapshot,omitempty"` // id, once it is kept
	Looked   bool      `json:"looked,omitempty"`   // for what the control planes have, since it began or was tried again
	Started  bool      `json:"started,omitempty"`  // etcd has run since the snapshot was made: what control planes have now is newer
	First    string    `json:"first,omitempty"`    // id of the server on which etcd starts
	Told     time.Time `json:"told,omitzero"`      // just before it was told to: from then on it is no other one
	Running  bool      `json:"running,omitempty"`  // etcd had a leader when it was tried again: nothing is deleted or restored
	// Cordons are those of before a recovery from a chosen snapshot, by node; false: it was uncordoned.
	Cordons map[string]bool `json:"cordons,omitempty"`
}

// ruin is a control plane that gets empty.
type ruin struct {
	Server  string    `json:"server"`           // id
	Boot    string    `json:"boot,omitempty"`   // id of the boot that was to end
	Mark    string    `json:"mark,omitempty"`   // of the volume that was to be deleted; "" if its node does not say
	Ordered time.Time `json:"ordered,omitzero"` // just before that
	Empty   bool      `json:"empty,omitempty"`
	Ready   bool      `json:"ready,omitempty"` // it is a node as before, with the new etcd
}

func recoveryOf(run *workflow.Run) (r recovery, err error) {
	_, err = run.Get(recoveryKey, &r)
	return r, err
}

func (o *Operations) askRecover(ctx context.Context, in operation.Request) (fleet.Question, error) {
	r, err := o.ruins(ctx, in.Cluster)
	if err != nil {
		return fleet.Question{}, err
	}
	var have, all []string
	for _, w := range r.data() {
		have = append(have, w.server.Name)
	}
	for _, w := range r.answer {
		all = append(all, w.server.Name)
	}

	from := "what " + strings.Join(have, " or ") + " has"
	wanted, err := o.snapshotIn(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	if wanted.ID != "" {
		from = fmt.Sprintf("revision %d, as %s had it", wanted.Revision, wanted.Source)
	}

	q := fleet.Question{Title: fmt.Sprintf("Recover etcd of cluster %s from %s?", in.Cluster.Name, from), Answers: []string{in.Cluster.Name}}
	q.Text = fmt.Sprintf("%s What Kubernetes changed later is lost. Talos deletes the data of etcd on %s, with what pods keep there outside of volumes of their own, and reboots them.", q.Title, strings.Join(all, ", "))
	if lost := in.Options.(verb.RecoverOptions).LostServers(); len(lost) > 0 {
		q.Text += fmt.Sprintf(" Never start %s again with the old disks: there would be two etcds.", strings.Join(lost, ", "))
	}
	return q, nil
}

// lookAtRuins looks once more, with the place of the cluster taken: no control plane is installed, rebooted or taken away meanwhile.
func (o *Operations) lookAtRuins(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.LockControlPlane(ctx, run, in.Cluster); err != nil {
		return err
	}
	was, err := recoveryOf(run)
	if err != nil {
		return err
	}
	if running, err := o.resumeIfRunning(ctx, run, in, was); running || err != nil {
		return err
	}
	r, err := o.judge(ctx, in, was.Snapshot)
	if err != nil {
		return err
	}

	now := recovery{Snapshot: was.Snapshot, Started: was.Started || was.Running || !was.Told.IsZero(), Lost: in.Options.(verb.RecoverOptions).LostServers()}
	if now.Cordons = was.Cordons; !now.Started && in.Options.(verb.RecoverOptions).Snapshot != "" { // what survivors have is newer than our records
		if now.Cordons, err = o.lastCordons(ctx, in.Cluster.ID); err != nil {
			return err
		}
	}
	for _, w := range r.answer {
		now.Planes = append(now.Planes, ruin{Server: w.server.ID})
	}
	return run.Set(ctx, recoveryKey, now)
}

// recovering reads the records of a recovery.
func (o *Operations) recovering(ctx context.Context, run *workflow.Run) (fleet.Cluster, recovery, error) {
	r, err := recoveryOf(run)
	if err != nil {
		return fleet.Cluster{}, r, err
	}
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	return cluster, r, err
}

func (o *Operations) serversOf(ctx context.Context, r recovery) (all []fleet.Server, err error) {
	for _, p := range r.Planes {
		s, err := o.Store.Server(ctx, p.Server)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// at does something with a node.
func (o *Operations) at(ctx context.Context, cluster fleet.Cluster, s fleet.Server, do func(context.Context, *talos.Node) error) error {
	node, err := o.ConnectWith(ctx, &cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return do(ctx, node)
}

// startFromSnapshot has etcd start on one control plane. Once one was told to, it is no other one: there would be two etcds.
func (o *Operations) startFromSnapshot(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.recovering(ctx, run)
	if err != nil {
		return err
	}
	snapshot, err := o.Store.EtcdSnapshot(ctx, r.Snapshot)
	if err != nil {
		return err
	}
	planes, err := o.serversOf(ctx, r)
	if err != nil {
		return err
	}

	if err := o.clearLoss(ctx, planes); err != nil {
		return err
	}

	words := o.askAll(ctx, &cluster, planes)
	first := slices.IndexFunc(words, func(w word) bool {
		return w.server.ID == r.First || r.Told.IsZero() && w.err == nil && awaitsData(w.etcd)
	})
	if first < 0 || words[first].err != nil {
		return o.awaitRuin(run, r, "a control plane to answer, so that etcd can start there")
	}
	w := words[first]
	switch {
	case etcd.HasData(w.etcd): // it was told before this program ended
		return nil
	case o.Now().Before(r.Told.Add(o.Paced(startTakes))):
		return o.awaitRuin(run, r, "a sign that etcd on "+w.server.Name+" was started before this program ended")
	case !awaitsData(w.etcd):
		return o.awaitRuin(run, r, fmt.Sprintf("etcd on %s to wait for its data (it is %s)", w.server.Name, w.etcd.State))
	}

	if err := o.stillRuined(ctx, run, true); err != nil { // the lost ones may be back, with the quorum of the old etcd
		return err
	}
	run.Log(ctx, "etcd starts on %s from revision %d, as %s had it", w.server.Name, snapshot.Revision, snapshot.Source)
	r.First, r.Told = w.server.ID, o.Now()
	if err := run.Set(ctx, recoveryKey, r); err != nil {
		return err
	}
	err = o.at(ctx, cluster, w.server, func(ctx context.Context, node *talos.Node) error {
		return node.RecoverEtcd(ctx, o.Store.OpenEtcdSnapshot(ctx, snapshot), snapshot.HasChecksum)
	})
	if fleet.KindOf(err) == fleet.Conflict {
		return nil
	}
	return err
}

func (o *Operations) awaitRuin(run *workflow.Run, r recovery, what string) error {
	return workflow.Wait(what, o.Paced(recoverLook)).Within(o.Paced(planeGiveUp)).Because(fleet.Cause{Code: fleet.CodeEtcd}).
		WithHint("the snapshot %s is kept. When the control planes are back: %s", r.Snapshot, operation.RetryCommand(run))
}

// awaitMembers waits until all control planes that were left vote in the new etcd.
func (o *Operations) awaitMembers(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.recovering(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.serversOf(ctx, r)
	if err != nil {
		return err
	}

	look := o.Etcd.Look(ctx, cluster, planes)
	why := look.Unsettled(func(m etcd.Member) bool { // an etcd whose quorum came back may still list a lost one
		return !r.Running || slices.ContainsFunc(planes, m.Of)
	})
	for _, s := range planes {
		if why == "" && !slices.ContainsFunc(look.Members, func(m etcd.Member) bool { return m.Hostname == s.Hostname() }) {
			why = s.Name + " has not joined yet"
		}
	}
	if why == "" {
		run.Log(ctx, "etcd runs with %d members", len(look.Members))
		if err := o.clearLoss(ctx, planes); err != nil {
			return err
		}
		return o.Etcd.NoteMembers(ctx, cluster.ID, look) // one that is left alone has its vote only by them
	}
	return workflow.Wait("etcd of "+cluster.Name+" to run on all control planes that are left: "+why, o.Paced(recoverLook)).Within(o.Paced(joinTime)).
		Because(fleet.Cause{Code: fleet.CodeEtcd}).
		WithHint("look at it: %s. If one is stuck: %s. Then: %s", fleet.Command("etcd status", cluster.Name), fleet.Command("server renew-etcd", fleet.NamePlaceholder), operation.RetryCommand(run))
}

// awaitNodes waits for the control planes, and says what is left for a person to do.
func (o *Operations) awaitNodes(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.recovering(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.serversOf(ctx, r)
	if err != nil {
		return err
	}
	for i, s := range planes {
		if r.Planes[i].Ready || !s.IsNode() {
			continue
		}
		if err := o.WaitForReady(ctx, run, s, o.NotReadyReason); err != nil {
			return err
		}
		if s.State == fleet.Unhealthy {
			if err := o.SetServerState(ctx, s, fleet.Ready); err != nil {
				return err
			}
		}
		r.Planes[i].Ready = true
		if err := run.Set(ctx, recoveryKey, r); err != nil {
			return err
		}
	}
	if err := o.restoreCordons(ctx, run, cluster.ID, r.Cordons); err != nil {
		return err
	}
	return o.sayLost(ctx, run, cluster, r.Lost)
}

// endpointLost says whether the endpoint of a cluster is an address of a control plane that is lost: nobody will answer there.
func (o *Operations) endpointLost(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) (bool, error) {
	r, err := recoveryOf(run)
	if err != nil || len(r.Lost) == 0 {
		return false, err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster)
	return slices.ContainsFunc(planes, func(s fleet.Server) bool {
		return slices.Contains(r.Lost, s.Name) && operation.EndpointPointsTo(cluster.Endpoint, s)
	}), err
}

// sayLost says how the cluster gets others for the control planes that it has lost.
func (o *Operations) sayLost(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, names []string) error {
	for _, name := range names {
		s, err := o.Store.Server(ctx, name)
		if err == nil && s.Assignment.ClusterID == cluster.ID {
			if _, silent := o.BootID(ctx, s); silent == nil {
				run.Warn(ctx, "%s was said to be lost, and answers: it still has the old etcd. Have it join the new one: %s", name, fleet.Command("server renew-etcd", name))
				continue
			}
		}
		switch {
		case err == nil && s.Assignment.ClusterID == cluster.ID:
			run.Warn(ctx, "%s is lost. Another server takes its place: %s. Without another one: %s", name,
				fleet.Command("server replace", name, "--with="+fleet.NamePlaceholder, "--lost"), fleet.Command("server leave", name, "--lost"))
		case err == nil || fleet.KindOf(err) == fleet.NotFound:
			run.Warn(ctx, "%s is lost, and no server of cluster %s here. Delete its node: kubectl delete node %s", name, cluster.Name, name)
		default:
			return err
		}
	}
	return nil
}
