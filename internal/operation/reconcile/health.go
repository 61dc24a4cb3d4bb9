package reconcile

import (
	"context"
	"errors"
	"reflect"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// The components of a cluster whose failed checks are counted.
const (
	componentAPI      = "the Kubernetes API"
	componentEndpoint = "the endpoint"
	componentEtcd     = "etcd"
	componentTalos    = "Talos"
)

// recordComponentCheck counts the consecutive rounds in which a component of a cluster failed, and reports whether it now counts as down.
func (r *Reconciler) recordComponentCheck(clusterID, component string, ok bool, why trigger) (down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failedRounds == nil {
		r.failedRounds = map[string]int{}
	}
	key := clusterID + " " + component
	if ok {
		delete(r.failedRounds, key)
		return false
	}
	if why == periodic {
		r.failedRounds[key]++
	}
	return r.failedRounds[key] >= maxFailedRounds
}

func (r *Reconciler) isComponentDown(clusterID, component string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failedRounds[clusterID+" "+component] >= maxFailedRounds
}

func (r *Reconciler) inspectEtcd(ctx context.Context, c fleet.Cluster, servers []fleet.Server) etcd.View {
	controlPlanes := lists.Filter(servers, func(s fleet.Server) bool { return s.Assignment.Role == fleet.ControlPlane })
	return r.Operations.Etcd.Inspect(ctx, c, controlPlanes)
}

// recordClusterHealth stores the health of a cluster if it has changed. If apiErr is nil, Kubernetes has just read its nodes
// from etcd, which proves the quorum; silent control planes are then merely unreachable for us. If nothing answers at all, we
// may be cut off, so the status of etcd is left unchanged.
func (r *Reconciler) recordClusterHealth(
	ctx context.Context, c fleet.Cluster, servers []fleet.Server, members etcd.View, nodes []kube.Node,
	apiErr error, why trigger,
) error {
	ctx, now, h := context.WithoutCancel(ctx), r.Now(), c.Health
	endpointProblem := ""
	if apiErr == nil {
		endpointProblem = r.Operations.EndpointProblem(ctx, c)
	}
	update := func(component string, previous fleet.HealthStatus, reason string) fleet.HealthStatus {
		if down := r.recordComponentCheck(c.ID, component, reason == "", why); reason != "" && !down {
			return previous // it may just be restarting
		}
		return previous.WithResult(reason, now)
	}
	h.API = update(componentAPI, h.API, apiProblem(apiErr))
	if apiErr == nil {
		h.Endpoint = update(componentEndpoint, h.Endpoint, endpointProblem)
		h.SchedulingWarning = r.schedulingWarning(ctx, c, nodes)
	}
	if apiErr == nil && !members.Alarmed {
		members.Problem = ""
	}
	if apiErr == nil || !members.Unreachable {
		h.Etcd = update(componentEtcd, h.Etcd, members.Problem)
	}
	talosProblem := ""
	if members.Unreachable {
		talosProblem = "the Talos API (port 50000) is unreachable on the control planes"
		if apiErr == nil {
			talosProblem += ", although Kubernetes responds: a firewall may be blocking it"
		}
	} else {
		h.Members = members.Records()
	}
	h.Talos = update(componentTalos, h.Talos, talosProblem)
	h.NodesSince = condition.NodesHealthySince(h.NodesSince, now, servers)
	if reflect.DeepEqual(h, c.Health) {
		return nil
	}
	defer r.advanceCheckup(c.ID) // its faults must follow
	return r.Store.SetClusterHealth(ctx, c.ID, h)
}

// schedulingWarning is empty while nodes are being installed, so that it does not outlast the first worker's install.
func (r *Reconciler) schedulingWarning(ctx context.Context, c fleet.Cluster, nodes []kube.Node) string {
	warning := kube.SchedulingWarning(c.Name, nodes)
	if warning == "" {
		return ""
	}
	filter := store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Installing, fleet.Configured}, WithoutFacts: true, Limit: 1}
	if joining, err := r.Store.Servers(ctx, filter); err == nil && len(joining) > 0 {
		return ""
	}
	return warning
}

func apiProblem(err error) string {
	if err == nil {
		return ""
	}
	return "the Kubernetes API is unreachable: " + err.Error()
}

// lateJoinStates are the states of servers whose nodes may join while no operation waits for them.
var lateJoinStates = []fleet.State{fleet.Configured, fleet.Broken}

// markLateJoinersReady marks the servers Ready whose nodes joined after their install stopped waiting, or were installed by other means.
func (r *Reconciler) markLateJoinersReady(ctx context.Context, c fleet.Cluster, byName map[string]kube.Node) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: lateJoinStates, IncludeMissing: true})
	if err != nil || len(servers) == 0 {
		return err
	}
	work, err := r.loadWork(ctx, r.Now())
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range servers {
		if !byName[s.Hostname()].Ready || work.isBusy(s.ID) {
			continue
		}
		if s.State == fleet.Broken && !r.Operations.RunsAsNode(ctx, s) { // the name may belong to another server by now
			continue
		}
		errs = append(errs, r.setStateAndAudit(ctx, s, fleet.Ready, ""))
	}
	return errors.Join(errs...)
}
