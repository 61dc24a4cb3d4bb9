package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster whose etcd has permanently lost its quorum gets a new etcd from the newest remaining data:
//
//	see who answers → save a snapshot → wipe etcd on all → restore the snapshot on one → the others join
//
// After the first wipe, the stored snapshot is the only copy. It stays in the store whatever happens, and a stopped recovery
// starts over from it.

type recoverRequest = operation.TypedRequest[verb.RecoverOptions]

// EtcdRestore is the part of verb.Recover that concerns etcd. Package recovery adds the rest.
type EtcdRestore struct {
	Precheck   func(context.Context, recoverRequest) error
	Question   func(context.Context, recoverRequest) (fleet.Question, error)
	RetryPoint operation.RetryFunc

	Wipe                           []workflow.Step // prepares control planes that have survived
	Start, WaitForEtcd, WaitForAPI workflow.Step
	RestartWatchers                []workflow.Step
	WaitForControlPlanes           workflow.Step
}

// EtcdRestore returns the steps that restore etcd.
func (o *Operations) EtcdRestore() EtcdRestore {
	return EtcdRestore{
		Precheck: o.checkRecover, Question: o.recoverQuestion, RetryPoint: o.recoverRetryPoint,
		Wipe: []workflow.Step{
			{Name: surveyStep, Do: operation.TypedStep(o.Runner, o.lockAndSurvey)},
			{Name: "keep a snapshot", Do: skipIfEtcdRunning(operation.TypedStep(o.Runner, o.saveNewestData)), Timeout: snapshotTransferTimeout},
			{Name: "delete the data of etcd", Do: skipIfEtcdRunning(o.wipeEtcdOnAll)},
		},
		Start:       workflow.Step{Name: startStep, Do: skipIfEtcdRunning(o.startFromSnapshot), Timeout: snapshotTransferTimeout},
		WaitForEtcd: workflow.Step{Name: waitForEtcdStep, Do: o.waitForMembers},
		WaitForAPI:  workflow.Step{Name: WaitForAPIStep, Do: o.ClusterStep(o.waitForAPI)},
		RestartWatchers: []workflow.Step{
			{Name: "restart the kubelets", Do: o.ClusterStep(o.restartKubelets)},
			{Name: restartSystemPodsStep, Do: o.restartSystemPods},
		},
		WaitForControlPlanes: workflow.Step{Name: "wait for the nodes", Do: o.waitForRecoveredNodes},
	}
}

// ChooseFirstMember takes the place of EtcdRestore.Wipe for new control planes. It reports whether one of them waits for
// its bootstrap, or was chosen before.
func (o *Operations) ChooseFirstMember(ctx context.Context, run *workflow.Run, snapshotID string) (bool, error) {
	cluster, r, err := o.loadRecovery(ctx, run)
	if err != nil || !r.RestoreRequestedAt.IsZero() {
		return err == nil, err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return false, err
	}
	r = recoveryState{SnapshotID: snapshotID}
	for _, report := range o.queryEtcdServices(ctx, &cluster, planes) {
		if report.err == nil && len(r.ControlPlanes) == 0 && isAwaitingBootstrap(report.etcd) {
			r.ControlPlanes = []wipeState{{ServerID: report.server.ID}}
		}
	}
	if len(r.ControlPlanes) == 0 {
		return false, nil
	}
	if r.Cordons, err = o.lastCordons(ctx, cluster.ID); err != nil {
		return false, err
	}
	return true, recoveryKey.Set(ctx, run, r)
}

// WaitForAPIStep is the first step of a recovery after etcd is back.
const WaitForAPIStep = "wait for the Kubernetes API"

const (
	surveyStep      = "look at the control planes"
	startStep       = "start etcd from the snapshot"
	waitForEtcdStep = "wait for etcd"

	recoverPollInterval     = 2 * time.Second
	wipeTimeout             = 30 * time.Minute // for pods to stop, and for boards that start slowly
	resetGracePeriod        = 2 * time.Minute  // until a node that was told to reset has stopped
	restoreGracePeriod      = 20 * time.Second // until etcd has loaded the snapshot
	joinTimeout             = 20 * time.Minute // for all members; etcd accepts one learner at a time
	snapshotTransferTimeout = 20 * time.Minute
)

const (
	recoveryKey workflow.Key[recoveryState] = "recovery"
	retriedKey  workflow.Key[bool]          = "retried"
)

// recoveryState is the stored progress of a recovery.
type recoveryState struct {
	ControlPlanes      []wipeState `json:"planes"`
	Lost               []string    `json:"lost,omitempty"`
	SnapshotID         string      `json:"snapshot,omitempty"` // set once it is saved
	DataCollected      bool        `json:"looked,omitempty"`   // the control planes' data was examined since the start or last retry
	EtcdRanSince       bool        `json:"started,omitempty"`  // etcd has run since the snapshot, so the control planes have newer data
	FirstServerID      string      `json:"first,omitempty"`    // the server on which etcd starts
	RestoreRequestedAt time.Time   `json:"told,omitzero"`      // just before the call; it fixes FirstServerID
	FoundRunning       bool        `json:"running,omitempty"`  // etcd had a leader at the retry; nothing is wiped or restored
	// Cordons holds, by node name, the cordon state before a recovery from a chosen snapshot. False means uncordoned.
	Cordons map[string]bool `json:"cordons,omitempty"`
}

// wipeState tracks one control plane whose etcd data is wiped.
type wipeState struct {
	ServerID          string    `json:"server"`
	BootID            string    `json:"boot,omitempty"`   // the boot that should end
	VolumeFingerprint string    `json:"mark,omitempty"`   // of the volume to delete; "" if the node does not report it
	RequestedAt       time.Time `json:"ordered,omitzero"` // just before the wipe request
	Wiped             bool      `json:"empty,omitempty"`
	Ready             bool      `json:"ready,omitempty"` // it is a Ready node again, with the new etcd
}

func (o *Operations) recoverQuestion(ctx context.Context, req recoverRequest) (fleet.Question, error) {
	survey, err := o.surveyMembers(ctx, req.Cluster)
	if err != nil {
		return fleet.Question{}, err
	}
	var withData, all []string
	for _, report := range survey.reachableWithData() {
		withData = append(withData, report.server.Name)
	}
	for _, report := range survey.reachable {
		all = append(all, report.server.Name)
	}

	from := "the data on " + strings.Join(withData, " or ")
	requested, err := o.RequestedSnapshot(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	if requested.ID != "" {
		from = fmt.Sprintf("revision %d, taken from %s", requested.Revision, requested.Source)
		if !requested.TakenAt.IsZero() {
			from += " " + requested.DescribeAge(o.Now())
		}
	}

	q := fleet.Question{Title: fmt.Sprintf("Recover etcd of cluster %s from %s?", req.Cluster.Name, from), Answers: []string{req.Cluster.Name}}
	q.Text = fmt.Sprintf("%s Later changes in Kubernetes are lost. Talos deletes the etcd data on %s, along with pod data outside dedicated volumes, and reboots them.", q.Title, strings.Join(all, ", "))
	if lost := req.Options.LostServers(); len(lost) > 0 {
		q.Text += fmt.Sprintf(" Never start %s again with the old disks: there would be two etcd clusters.", strings.Join(lost, ", "))
	}
	return q, nil
}

// lockAndSurvey takes the control plane lock and surveys the members again. While it is held, no control plane is installed,
// rebooted or removed.
func (o *Operations) lockAndSurvey(ctx context.Context, run *workflow.Run, req recoverRequest) error {
	if err := o.LockControlPlane(ctx, run, req.Cluster); err != nil {
		return err
	}
	previous, err := recoveryKey.Get(run)
	if err != nil {
		return err
	}
	if running, err := o.resumeIfEtcdRunning(ctx, run, req, previous); running || err != nil {
		return err
	}
	survey, err := o.surveyAndCheck(ctx, req, previous.SnapshotID)
	if err != nil {
		return err
	}

	etcdRan := previous.EtcdRanSince || previous.FoundRunning || !previous.RestoreRequestedAt.IsZero()
	next := recoveryState{SnapshotID: previous.SnapshotID, EtcdRanSince: etcdRan, Lost: req.Options.LostServers()}
	if next.Cordons = previous.Cordons; !next.EtcdRanSince && req.Options.Snapshot != "" { // the survivors' data is newer than our records
		if next.Cordons, err = o.lastCordons(ctx, req.Cluster.ID); err != nil {
			return err
		}
	}
	for _, report := range survey.reachable {
		next.ControlPlanes = append(next.ControlPlanes, wipeState{ServerID: report.server.ID})
	}
	return recoveryKey.Set(ctx, run, next)
}

func (o *Operations) loadRecovery(ctx context.Context, run *workflow.Run) (fleet.Cluster, recoveryState, error) {
	r, err := recoveryKey.Get(run)
	if err != nil {
		return fleet.Cluster{}, r, err
	}
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	return cluster, r, err
}

func (o *Operations) recoveryServers(ctx context.Context, r recoveryState) (all []fleet.Server, err error) {
	for _, p := range r.ControlPlanes {
		s, err := o.Store.Server(ctx, p.ServerID)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// withNodeNoTimeout is like WithClusterNode for calls that may take as long as the step.
func (o *Operations) withNodeNoTimeout(
	ctx context.Context, cluster fleet.Cluster, s fleet.Server, do operation.NodeFunc,
) error {
	node, err := o.ConnectWith(ctx, &cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return do(ctx, node)
}

// startFromSnapshot restores etcd on one control plane. Once the request has gone to one, no other is chosen, because that would
// create two etcds.
func (o *Operations) startFromSnapshot(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.loadRecovery(ctx, run)
	if err != nil {
		return err
	}
	snapshot, err := o.Store.EtcdSnapshot(ctx, r.SnapshotID)
	if err != nil {
		return err
	}
	planes, err := o.recoveryServers(ctx, r)
	if err != nil {
		return err
	}

	if err := o.clearLostMarks(ctx, planes); err != nil {
		return err
	}

	reports := o.queryEtcdServices(ctx, &cluster, planes)
	first := slices.IndexFunc(reports, func(report etcdReport) bool {
		return report.server.ID == r.FirstServerID || r.RestoreRequestedAt.IsZero() && report.err == nil && isAwaitingBootstrap(report.etcd)
	})
	if first < 0 || reports[first].err != nil {
		return o.recoveryPause(run, r, "a reachable control plane to start etcd on")
	}
	report := reports[first]
	switch {
	case etcd.HasData(report.etcd): // it got the request before this program restarted
		return nil
	case o.Now().Before(r.RestoreRequestedAt.Add(o.Paced(restoreGracePeriod))):
		return o.recoveryPause(run, r, "evidence that etcd on "+report.server.Name+" was started before the manager stopped")
	case !isAwaitingBootstrap(report.etcd):
		return o.recoveryPause(run, r, fmt.Sprintf("etcd on %s to be ready for the snapshot (it is %s)", report.server.Name, report.etcd.State))
	}

	if err := o.recheckBeforeWipe(ctx, run, true); err != nil { // the lost ones may be back with the old etcd's quorum
		return err
	}
	run.Log(ctx, "starting etcd on %s at revision %d, taken from %s", report.server.Name, snapshot.Revision, snapshot.Source)
	r.FirstServerID, r.RestoreRequestedAt = report.server.ID, o.Now()
	if err := recoveryKey.Set(ctx, run, r); err != nil {
		return err
	}
	err = o.withNodeNoTimeout(ctx, cluster, report.server, func(ctx context.Context, node *talos.Node) error {
		return node.RecoverEtcd(ctx, o.Store.OpenEtcdSnapshot(ctx, snapshot), snapshot.HasChecksum)
	})
	if fleet.KindOf(err) == fleet.Conflict {
		return nil
	}
	return err
}

func (o *Operations) recoveryPause(run *workflow.Run, r recoveryState, waitingFor string) error {
	return o.WaitAtMost(waitingFor, recoverPollInterval, controlPlaneTimeout).WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
		WithHint("the snapshot %s is kept. When the control planes are back: %s", r.SnapshotID, operation.RetryCommand(run))
}

// waitForMembers waits until all remaining control planes vote in the new etcd.
func (o *Operations) waitForMembers(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.loadRecovery(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.recoveryServers(ctx, r)
	if err != nil {
		return err
	}

	view := o.Etcd.Inspect(ctx, cluster, planes)
	why := view.UnsettledReason(func(m etcd.Member) bool { // an etcd that regained its quorum may still list a lost member
		return !r.FoundRunning || slices.ContainsFunc(planes, m.RunsOn)
	})
	for _, s := range planes {
		if why == "" && !slices.ContainsFunc(view.Members, func(m etcd.Member) bool { return m.Hostname == s.Hostname() }) {
			why = s.Name + " has not joined yet"
		}
	}
	if why == "" {
		run.Log(ctx, "etcd is running with %d members", len(view.Members))
		if err := o.clearLostMarks(ctx, planes); err != nil {
			return err
		}
		return o.Etcd.RecordMembers(ctx, cluster.ID, view) // a sole survivor's vote is known only from this record
	}
	return o.WaitAtMost("etcd of "+cluster.Name+" to run on all remaining control planes: "+why,
		recoverPollInterval, joinTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
		WithHint("check etcd: %s. If a member is stuck: %s. Then: %s", fleet.Command("etcd status", cluster.Name), fleet.Command("server renew-etcd", fleet.NamePlaceholder), operation.RetryCommand(run))
}

// waitForRecoveredNodes waits until the control planes are Ready, restores the cordons, and logs what is left for a person to do.
func (o *Operations) waitForRecoveredNodes(ctx context.Context, run *workflow.Run) error {
	cluster, r, err := o.loadRecovery(ctx, run)
	if err != nil {
		return err
	}
	planes, err := o.recoveryServers(ctx, r)
	if err != nil {
		return err
	}
	for i, s := range planes {
		if r.ControlPlanes[i].Ready || !s.IsNode() {
			continue
		}
		awaitsCNI, err := o.WaitForReadyOrNoCNI(ctx, run, s, o.NotReadyReason)
		if err != nil {
			return err
		}
		if s.State == fleet.Unhealthy && !awaitsCNI {
			if err := o.SetServerState(ctx, s, fleet.Ready); err != nil {
				return err
			}
		}
		r.ControlPlanes[i].Ready = true
		if err := recoveryKey.Set(ctx, run, r); err != nil {
			return err
		}
	}
	if err := o.restoreCordons(ctx, run, cluster.ID, r.Cordons); err != nil {
		return err
	}
	return o.warnAboutLost(ctx, run, cluster, r.Lost)
}

// isEndpointLost reports whether the cluster's endpoint points to a lost control plane, where nothing will answer.
func (o *Operations) isEndpointLost(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) (bool, error) {
	r, err := recoveryKey.Get(run)
	if err != nil || len(r.Lost) == 0 {
		return false, err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster)
	return slices.ContainsFunc(planes, func(s fleet.Server) bool {
		return slices.Contains(r.Lost, s.Name) && operation.EndpointPointsTo(cluster.Endpoint, s)
	}), err
}

// warnAboutLost logs how to replace each lost control plane.
func (o *Operations) warnAboutLost(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, names []string) error {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, IncludeMissing: true})
	if err != nil {
		return err
	}
	for _, name := range names {
		i := slices.IndexFunc(servers, func(s fleet.Server) bool { return s.Name == name })
		if i < 0 {
			run.Warn(ctx, "%s is lost, and is not a known server of cluster %s. Delete its node: kubectl delete node %s", name, cluster.Name, name)
			continue
		}
		s := servers[i]
		if _, err := o.BootID(ctx, s); err == nil {
			run.Warn(ctx, "%s was declared lost but is reachable, and still has the old etcd data. To rejoin it: %s", name, fleet.Command("server renew-etcd", s.Ref()))
			continue
		}
		if s.Provider == fleet.HetznerCloud {
			run.Warn(ctx, "to order a successor for %s, power it off, then: %s", name, clusterspec.Command(cluster.Name, "--lost", name))
		}
		run.Warn(ctx, "%s is lost. To replace it: %s. To remove it without a replacement: %s", name,
			fleet.Command("server replace", s.Ref(), "--with="+fleet.NamePlaceholder, "--lost"), fleet.Command("server leave", s.Ref(), "--lost"))
	}
	return nil
}
