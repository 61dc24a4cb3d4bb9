package operation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Becomes moves a server to a state, if it is not in it yet.
func (o *Runner) Becomes(ctx context.Context, s fleet.Server, state fleet.State) error {
	if s.State == state {
		return nil
	}
	if err := o.Store.SetState(ctx, s.ID, s.State, state); err != nil {
		return err
	}
	if state == fleet.Configured && s.Assignment.Role == fleet.ControlPlane {
		return o.wakeBootstrap(ctx, s.Assignment.ClusterID)
	}
	return nil
}

// wakeBootstrap has the bootstrap of a cluster look at once: a control plane has come up.
func (o *Runner) wakeBootstrap(ctx context.Context, clusterID string) error {
	all, err := o.LastBootstrap(ctx, clusterID)
	if err != nil || len(all) == 0 || all[0].State.IsFinal() {
		return err
	}
	return o.Engine.Wake(ctx, all[0].ID)
}

// LastBootstrap is the one that was ordered last for a cluster, if any was.
func (o *Runner) LastBootstrap(ctx context.Context, clusterID string) ([]fleet.Operation, error) {
	return o.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Bootstrap.Kind, Limit: 1})
}

// RanAs remembers by which UUID a server's Talos runs: what it encrypts by nodeID opens with that one only.
func (o *Runner) RanAs(ctx context.Context, s fleet.Server, uuid string) error {
	if uuid = strings.ToLower(uuid); uuid == "" || uuid == s.LastNodeUUID {
		return nil
	}
	return o.Store.SetRanAs(ctx, s.ID, uuid)
}

// KubeLook is how often Kubernetes is asked for a node, and KubeGiveUp for how long.
const (
	KubeLook   = 2 * time.Second
	KubeGiveUp = 40 * time.Minute
)

// WakeLook is how often to look at what wakes who waits for it: a wake can be lost.
const WakeLook = time.Minute

// ChildLook is how often an operation checks whether its next child operation may begin.
const ChildLook = 5 * time.Second

// AwaitReady waits for a node until nothing is against it any more.
func (o *Runner) AwaitReady(ctx context.Context, run *workflow.Run, s fleet.Server, against func(context.Context, fleet.Server) (string, error)) error {
	err := o.ReadyOrWait(ctx, run, s, against)
	if err == nil {
		run.Log(ctx, "node %s is Ready", s.Hostname())
	}
	return err
}

// ReadyOrWait is AwaitReady for a node that was Ready before: nothing is said of it if it still is.
func (o *Runner) ReadyOrWait(ctx context.Context, run *workflow.Run, s fleet.Server, against func(context.Context, fleet.Server) (string, error)) error {
	why := ""
	err := talos.Look(ctx, func(ctx context.Context) (err error) {
		why, err = against(ctx, s)
		return err
	})
	if err != nil && fleet.KindOf(err) != fleet.Unavailable && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	hint, code := "", fleet.CodeNotReady
	if err != nil {
		why, hint, code = "the Kubernetes API does not answer", err.Error()+". ", fleet.CodeAPIUnreachable
	}
	if why != "" {
		return workflow.Wait("node "+s.Hostname()+" to be Ready: "+why+o.itsOwnWords(ctx, s), o.Paced(KubeLook)).Within(o.Paced(KubeGiveUp)).
			Because(fleet.Cause{Code: code}).
			WithHint("%sAsk the node: %s. When the node is well: %s", hint, fleet.ExternalCommand("talosctl -n %s health", s.Address()), Again(run))
	}
	return nil
}

// itsOwnWords are what a node says is not well with it, "" if it says nothing.
func (o *Runner) itsOwnWords(ctx context.Context, s fleet.Server) string {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return ""
	}
	look := o.LookAtNode(ctx, &cluster, s)
	if look.Problem != "" {
		return "; Talos on it does not answer"
	}
	if failure := o.KubeletFailure(ctx, s); failure != "" { // all else follows from it
		return failure
	}
	if all := append(look.Ailing, look.Says...); len(all) > 0 {
		return "; it says: " + strings.Join(all, "; ")
	}
	return ""
}

// NotReady says why the server's node is not Ready, "" if it is.
func (o *Runner) NotReady(ctx context.Context, s fleet.Server) (string, error) {
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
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
	case !node.Ready:
		return fmt.Sprintf("it says %s", node.Reason), nil
	case s.Assignment.Role != fleet.ControlPlane:
		return "", nil
	}
	if why, err := o.Etcd.NotVoting(ctx, s); why != "" || err != nil {
		return why, err
	}
	return o.notServing(ctx, s)
}

// notServing says that the API server of a control plane is not ready, "" if it is. It starts after the node is Ready, and clients may know of
// no other one. The node itself is asked: port 6443 may be closed to us.
func (o *Runner) notServing(ctx context.Context, s fleet.Server) (string, error) {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	if serves, err := node.ServesKubernetes(ctx); serves || err != nil {
		return "", err
	}
	return "its API server is not ready yet", nil
}

// Knock is how long a machine has to answer before it counts as not there.
const Knock = 3 * time.Second

// TalosDoor is what answers at the port of a machine's Talos API.
type TalosDoor struct {
	Pin        string // fingerprint of its certificate
	Configured bool   // it wants the cluster's certificates
	Shut       error  // nothing answers
}

// Door knocks at a machine. Nothing is asked of who opens.
func (o *Runner) Door(ctx context.Context, s fleet.Server) TalosDoor {
	ctx, cancel := context.WithTimeout(ctx, max(o.Paced(Knock), 300*time.Millisecond))
	defer cancel()
	pin, configured, err := talos.Fingerprint(ctx, s.Address(), o.Dial)
	if configured {
		err = nil // that it ends the handshake with us is its right
	}
	return TalosDoor{pin, configured, err}
}
