package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	// ConfigFetchWindow is how long Talos keeps requesting its machine config. The intervals grow to more than an hour.
	ConfigFetchWindow = 3 * time.Hour
	// ServiceRestartDelay is how long Talos may take to begin restarting the services that a new config affects.
	ServiceRestartDelay = 15 * time.Second
)

// SetServerState moves a server to state unless it is already in it. When a control plane becomes Configured, it wakes the
// cluster's bootstrap.
func (r *Runner) SetServerState(ctx context.Context, s fleet.Server, state fleet.State) error {
	if s.State == state {
		return nil
	}
	if err := r.Store.SetState(ctx, s.ID, s.State, state); err != nil {
		return err
	}
	if state == fleet.Configured && s.Assignment.Role == fleet.ControlPlane {
		return r.wakeBootstrap(ctx, s.Assignment.ClusterID)
	}
	return nil
}

// wakeBootstrap wakes the cluster's bootstrap operation, if one is active.
func (r *Runner) wakeBootstrap(ctx context.Context, clusterID string) error {
	all, err := r.LastBootstrap(ctx, clusterID)
	if err != nil || len(all) == 0 || all[0].State.IsFinal() {
		return err
	}
	return r.Engine.Wake(ctx, all[0].ID)
}

// LastBootstrap returns the cluster's latest bootstrap operation, or an empty slice.
func (r *Runner) LastBootstrap(ctx context.Context, clusterID string) ([]fleet.Operation, error) {
	return r.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Bootstrap.Kind, Limit: 1})
}

// RecordNodeUUID records the UUID under which a server's Talos runs. Volumes encrypted with a nodeID key open only with that UUID.
func (r *Runner) RecordNodeUUID(ctx context.Context, s fleet.Server, uuid string) error {
	if uuid = strings.ToLower(uuid); uuid == "" || uuid == s.LastNodeUUID {
		return nil
	}
	return r.Store.SetLastNodeUUID(ctx, s.ID, uuid)
}

// How often and how long to poll Kubernetes for a node.
const (
	NodePollInterval = 2 * time.Second
	NodeReadyTimeout = 40 * time.Minute
)

// WakeFallbackInterval is how often to poll while waiting to be woken, because a wake-up can be lost.
const WakeFallbackInterval = time.Minute

// ChildPollInterval is how often an operation checks whether its next child operation may start.
const ChildPollInterval = 5 * time.Second

// WaitForReady pauses the operation until notReadyReason returns "", then logs that the node is Ready.
func (r *Runner) WaitForReady(ctx context.Context, run *workflow.Run, s fleet.Server, notReadyReason func(context.Context, fleet.Server) (string, error)) error {
	err := r.WaitForReadyQuietly(ctx, run, s, notReadyReason)
	if err == nil {
		run.Log(ctx, "node %s is Ready", s.Hostname())
	}
	return err
}

// WaitForReadyQuietly is like WaitForReady but logs nothing. It is for nodes that were Ready before.
func (r *Runner) WaitForReadyQuietly(ctx context.Context, run *workflow.Run, s fleet.Server, notReadyReason func(context.Context, fleet.Server) (string, error)) error {
	why := ""
	err := r.Prober.Query(ctx, func(ctx context.Context) (err error) {
		why, err = notReadyReason(ctx, s)
		return err
	})
	if err != nil && fleet.KindOf(err) != fleet.Unavailable && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	hint, code := "", fleet.CodeNotReady
	if err != nil {
		why, hint, code = "the Kubernetes API is unreachable", err.Error()+". ", fleet.CodeAPIUnreachable
	}
	if why != "" {
		return r.WaitAtMost("node "+s.Hostname()+" to be Ready: "+why+r.diagnosticsSuffix(ctx, s),
			NodePollInterval, NodeReadyTimeout).
			WithCause(fleet.Cause{Code: code}).
			WithHint("%sCheck the node: %s. When it is healthy: %s", hint, fleet.ExternalCommand("talosctl -n %s health", s.Address()), RetryCommand(run))
	}
	return nil
}

// diagnosticsSuffix returns the problems that the node reports, as a clause to append to a wait message, or "".
func (r *Runner) diagnosticsSuffix(ctx context.Context, s fleet.Server) string {
	cluster, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return ""
	}
	report := r.InspectNode(ctx, &cluster, s)
	if report.Problem != "" {
		return "; its Talos API is unreachable"
	}
	if failure := r.KubeletFailureSuffix(ctx, s); failure != "" { // the other problems follow from it
		return failure
	}
	if all := append(report.UnhealthyServices, report.Diagnostics...); len(all) > 0 {
		return "; it reports: " + strings.Join(all, "; ")
	}
	return ""
}

// NotReadyReason explains why the server's node is not Ready, or returns "". A control plane must also vote in etcd and serve the API.
// It returns fleet.NoCNIReason only if nothing else is missing.
func (r *Runner) NotReadyReason(ctx context.Context, s fleet.Server) (string, error) {
	k, err := r.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	node, err := k.Node(ctx, s.Hostname())
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return "it has not joined yet", nil
	case err != nil:
		return "", err
	case !node.Ready && !node.AwaitsCNI():
		return fmt.Sprintf("it reports %s", node.Reason), nil
	case s.Assignment.Role != fleet.ControlPlane:
		return node.Reason, nil
	}
	if why, err := r.Etcd.NotVotingReason(ctx, s); why != "" || err != nil {
		return why, err
	}
	why, err := r.apiServerNotReadyReason(ctx, s)
	return cmp.Or(why, node.Reason), err
}

// apiServerNotReadyReason returns "" once the control plane's API server is ready. It starts after the node is Ready, and
// clients may know no other API server. The check goes through Talos because port 6443 may be closed to us.
func (r *Runner) apiServerNotReadyReason(ctx context.Context, s fleet.Server) (string, error) {
	node, err := r.Connect(ctx, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	if serves, err := node.APIServerReady(ctx); serves || err != nil {
		return "", err
	}
	return "its API server is not ready yet", nil
}
