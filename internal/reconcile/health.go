package reconcile

import (
	"context"
	"errors"
	"reflect"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// What of a cluster may fall silent.
const (
	apiOf      = "the Kubernetes API"
	endpointOf = "the endpoint"
	etcdOf     = "etcd"
	talosOf    = "Talos"
)

// answers counts the rounds in a row in which something of a cluster did not answer. It is taken for silent after some of them.
func (r *Reconciler) answers(clusterID, what string, well bool) (silent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.silent == nil {
		r.silent = map[string]int{}
	}
	key := clusterID + " " + what
	if well {
		delete(r.silent, key)
		return false
	}
	r.silent[key]++
	return r.silent[key] >= maxSilent
}

func (r *Reconciler) silentFor(clusterID, what string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.silent[clusterID+" "+what] >= maxSilent
}

func (r *Reconciler) etcd(ctx context.Context, c fleet.Cluster, servers []fleet.Server) etcd.View {
	var planes []fleet.Server
	for _, s := range servers {
		if s.Assignment.Role == fleet.ControlPlane {
			planes = append(planes, s)
		}
	}
	return r.Operations.Etcd.Inspect(ctx, c, planes)
}

// health notes how a cluster is as a whole, if that has changed. api is why Kubernetes does not answer. If it does, it has just read its nodes from etcd,
// which gives them only while it has its quorum: then control planes that tell nothing are only closed to us. If nothing answers at all, we may be the one who
// is cut off: of etcd nothing new is known.
func (r *Reconciler) health(ctx context.Context, c fleet.Cluster, members etcd.View, api error) error {
	ctx, now, h := context.WithoutCancel(ctx), r.Now(), c.Health
	endpoint := ""
	if api == nil {
		endpoint = r.Operations.EndpointProblem(ctx, c)
	}
	look := func(what string, was fleet.HealthStatus, why string) fleet.HealthStatus {
		if silent := r.answers(c.ID, what, why == ""); why != "" && !silent {
			return was // it may only restart
		}
		return was.WithResult(why, now)
	}
	h.API = look(apiOf, h.API, said(api))
	if api == nil {
		h.Endpoint = look(endpointOf, h.Endpoint, endpoint)
	}
	if api == nil && !members.Alarmed {
		members.Problem = ""
	}
	if api == nil || !members.Unreachable {
		h.Etcd = look(etcdOf, h.Etcd, members.Problem)
	}
	shut := ""
	if members.Unreachable {
		shut = "Talos does not answer on port 50000 of the control planes"
		if api == nil {
			shut += ", though Kubernetes does: a firewall may be in between"
		}
	} else {
		h.Members = members.Records()
	}
	h.Talos = look(talosOf, h.Talos, shut)
	if reflect.DeepEqual(h, c.Health) {
		return nil
	}
	return r.Store.SetClusterHealth(ctx, c.ID, h)
}

func said(err error) string {
	if err == nil {
		return ""
	}
	return "the Kubernetes API does not answer: " + err.Error()
}

// late are the states of servers whose nodes may come in without an operation that waits for them.
var late = []fleet.State{fleet.Configured, fleet.Broken}

// joined notes the nodes that came in late: their install had stopped to wait for them, or nobody installed them here.
func (r *Reconciler) joined(ctx context.Context, c fleet.Cluster, byName map[string]kube.Node) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: late, IncludeMissing: true})
	if err != nil || len(servers) == 0 {
		return err
	}
	standing, err := manage.LoadFleetStatus(ctx, r.Store)
	if err != nil {
		return err
	}
	var problems []error
	for _, s := range servers {
		if !byName[s.Hostname()].Ready || standing.IsBusy(s.ID) {
			continue
		}
		if s.State == fleet.Broken && !r.Operations.RunsAsNode(ctx, s) { // the name may be another server's by now
			continue
		}
		problems = append(problems, r.becomes(ctx, s, fleet.Ready, ""))
	}
	return errors.Join(problems...)
}
