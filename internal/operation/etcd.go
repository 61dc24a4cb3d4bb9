package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// EtcdService looks at the etcd service of a control plane.
func (o *Operations) EtcdService(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (talos.Service, error) {
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return talos.Service{}, err
	}
	defer node.Close()
	var service talos.Service
	err = talos.Look(ctx, func(ctx context.Context) error {
		service, err = node.EtcdState(ctx)
		return err
	})
	return service, err
}

// HasEtcdData says that an etcd runs with data, or would if it could. One that waits for its bootstrap, or to join, has none, nor has one that gave
// up waiting. While etcd prepares its start, only s.Data tells.
func HasEtcdData(s talos.Service) bool {
	return s.State == "Running" || s.State == "Failed" && s.Data || s.Crashes() || strings.Contains(s.Message, ofLearner)
}

// ControlPlanes lists the control planes of a cluster that are in one of the states, the one that bootstrapped first.
func (o *Operations) ControlPlanes(ctx context.Context, cluster fleet.Cluster, states ...fleet.State) ([]fleet.Server, error) {
	all, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, Role: fleet.ControlPlane, States: states, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	var out []fleet.Server
	for _, s := range all {
		if s.ID == cluster.BootstrapServerID {
			out = append([]fleet.Server{s}, out...)
		} else {
			out = append(out, s)
		}
	}
	return out, nil
}

// NoMember refuses to wipe a control plane that etcd of its running cluster counts as a member: etcd would wait for it
// for ever, and lose its quorum the sooner. It is asked before the machine is rebooted: two members without one of them
// answer no more. It also refuses while the server could join the wrong etcd: see MayJoinEtcd.
func (o *Operations) NoMember(ctx context.Context, s fleet.Server) error {
	if s.Assignment.Role != fleet.ControlPlane {
		return nil
	}
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || cluster.BootstrappedAt.IsZero() {
		return err
	}
	if err := o.MayJoinEtcd(ctx, cluster, s); err != nil {
		return err
	}

	// One whose install has not ended, or stopped, may be a member as well: what counts is who answers.
	planes, err := o.ControlPlanes(ctx, cluster, append([]fleet.State{fleet.Installing, fleet.Broken}, NodeStates...)...)
	if err != nil {
		return err
	}

	planes = slices.DeleteFunc(planes, func(p fleet.Server) bool { return p.ID == s.ID })
	if len(planes) == 0 {
		return fleet.Errorf(fleet.Refused, "cluster %s has no other control plane than %s: its etcd would be lost", cluster.Name, s.Name).
			Because(fleet.Cause{Code: fleet.CodeNoControlPlane}).
			WithHint("if it is lost already, create a new cluster: %s. A cluster is bootstrapped only once", fleet.Do("cluster create", fleet.Any))
	}

	for _, plane := range planes {
		members, err := o.members(ctx, &cluster, plane)
		if err != nil {
			continue // the next may answer
		}
		for _, m := range members {
			if m.Hostname == s.Hostname() {
				return o.stillMember(ctx, cluster, s, plane, m.ID)
			}
		}
		return nil
	}

	return fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s says whether its etcd counts %s as a member", cluster.Name, s.Name).
		Because(fleet.Cause{Code: fleet.CodeNoControlPlane, Servers: called(planes)}).
		WithHint("repair one of its control planes first: %s", fleet.Do("cluster health", cluster.Name))
}

// stillMember refuses to wipe a member of etcd, and says how it leaves: one that runs does so by itself.
func (o *Operations) stillMember(ctx context.Context, cluster fleet.Cluster, s, plane fleet.Server, id uint64) error {
	leave := fleet.Advise("remove the member first: %s", fleet.Do("etcd remove", cluster.Name, strconv.FormatUint(id, 16)))
	if service, err := o.EtcdService(ctx, &cluster, s); err == nil && service.State == "Running" {
		leave = fleet.Advise("it runs, so have it leave first: %s", fleet.Shell("talosctl -n %s reset --graceful --reboot", s.Address()))
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s still has %s as a member (%x): without it, the cluster is closer to losing its quorum", cluster.Name, s.Hostname(), id).
		Because(fleet.Cause{Code: fleet.CodeEtcdMember, Servers: []string{plane.Name}}).WithHint("%s; then retry the operation", leave)
}

func (o *Operations) members(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) (members []talos.Member, err error) {
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		members, err = node.Members(ctx)
		return err
	})
	return members, err
}

// memberTime is how long a call may take that changes etcd: its members have to agree.
const memberTime = 8 * time.Second

// AtMember does something with the node of a member of etcd.
func (o *Operations) AtMember(ctx context.Context, cluster *fleet.Cluster, m EtcdMember, do func(context.Context, *talos.Node) error) error {
	s, err := o.ServerOf(ctx, m)
	if err != nil {
		return err
	}
	node, err := o.Node(ctx, cluster, s)
	if err != nil {
		return err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, memberTime)
	defer cancel()
	return do(ctx, node)
}

// ServerOf is the server of a member of etcd. Members know each other by addresses that may be private.
func (o *Operations) ServerOf(ctx context.Context, m EtcdMember) (fleet.Server, error) {
	if m.Server == "" {
		return fleet.Server{Name: m.Hostname, IPv4: m.Address}, nil
	}
	return o.Store.Server(ctx, m.Server)
}

// TakeOutMember has the leader of etcd take a member out. Whether that may be is for the caller to know.
func (o *Operations) TakeOutMember(ctx context.Context, cluster *fleet.Cluster, look EtcdLook, id uint64) error {
	i := slices.IndexFunc(look.Members, func(m EtcdMember) bool { return m.Leader && m.ID != id })
	if i < 0 {
		return fleet.Errorf(fleet.Unavailable, "etcd of cluster %s has no leader to take a member out", cluster.Name).
			Because(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("look at it: %s", fleet.Do("etcd status", cluster.Name))
	}
	err := o.AtMember(ctx, cluster, look.Members[i], func(ctx context.Context, n *talos.Node) error { return n.RemoveMember(ctx, id) })
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // else somebody was faster
		return err
	}
	look.Members = slices.DeleteFunc(slices.Clone(look.Members), func(m EtcdMember) bool { return m.ID == id })
	return o.NoteMembers(ctx, cluster.ID, look)
}

// NoteMembers records the members of etcd after an operation has changed them. If the quorum is lost before the next look at the cluster,
// this record is all that is known of them.
func (o *Operations) NoteMembers(ctx context.Context, clusterID string, look EtcdLook) error {
	cluster, err := o.Store.Cluster(ctx, clusterID)
	if err != nil {
		return err
	}
	cluster.Health.Members = look.Records()
	return o.Store.SetClusterHealth(ctx, clusterID, cluster.Health)
}

// Lives says why a member that does not answer may be alive all the same, "" if it is dead: this program may be the one that is cut off.
func (o *Operations) Lives(ctx context.Context, cluster fleet.Cluster, m EtcdMember) (string, error) {
	if m.Server != "" {
		s, err := o.Store.Server(ctx, m.Server)
		if err != nil {
			return "", err
		}
		service, err := o.EtcdService(ctx, &cluster, s)
		switch {
		case service.State != "" && service.Down(): // whatever became of its data
			return "", nil
		case errors.Is(err, talos.ErrNoEtcd):
			return "its node has yet to start it", nil
		case err == nil && service.State == "Running":
			return "its node says that it runs", nil
		case err == nil && !service.Down():
			return fmt.Sprintf("its node is starting it (%s)", service.State), nil
		case err == nil:
			return "", nil
		}
	}
	if m.Hostname == "" {
		return "", nil
	}

	k, err := o.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return "", err
	}
	defer k.Close()
	node, err := k.Node(ctx, m.Hostname)
	switch {
	case fleet.KindOf(err) == fleet.NotFound:
		return "", nil
	case err == nil && node.Ready:
		return "Kubernetes says that its node is Ready. After a power cut it takes a minute to notice: try again then", nil
	}
	return "", err
}
