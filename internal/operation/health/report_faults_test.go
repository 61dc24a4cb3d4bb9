package health_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/health"
)

func TestFaultsAreReportedAsSentences(t *testing.T) {
	t.Parallel()
	node := func(name, problem string, ailing ...string) operation.NodeReport {
		return operation.NodeReport{Server: fleet.Server{ID: name, Name: name}, Problem: problem, UnhealthyServices: ailing}
	}
	plane := func(name, problem string) operation.NodeReport {
		n := node(name, problem)
		n.Server.Assignment.Role = fleet.ControlPlane
		return n
	}
	member := func(name, state string, missed ...string) etcd.Member {
		return etcd.Member{Hostname: name, ServerID: name, State: state, NotSeenBy: missed}
	}
	kube := func(names ...string) (k health.KubernetesReport) {
		for _, name := range names {
			k.Nodes = append(k.Nodes, health.KubeNode{Name: name, ServerID: name, Ready: true})
		}
		return k
	}
	down := kube("a")
	down.Nodes[0].Ready, down.Nodes[0].Reason = false, "KubeletNotReady"

	strangers := kube("a")
	strangers.Nodes = append(strangers.Nodes, health.KubeNode{Name: "b", Ready: true}, health.KubeNode{Name: "c"})

	for _, tc := range []struct {
		why  string
		look health.ClusterReport
		want []string
	}{
		{"all is well", health.ClusterReport{Nodes: []operation.NodeReport{node("a", "")}, Members: []etcd.Member{member("a", "Running")}, Kubernetes: kube("a")}, nil},
		{"nothing runs yet", health.ClusterReport{Kubernetes: health.KubernetesReport{Problem: "no API"}}, []string{"Kubernetes API: no API"}},
		{
			"nobody tells of etcd",
			health.ClusterReport{Nodes: []operation.NodeReport{plane("a", "no answer")}, Kubernetes: down},
			[]string{"etcd: no control plane listed", "node a: no answer", "node a: Kubernetes reports"},
		},
		{
			"only we do not reach Talos",
			health.ClusterReport{
				Nodes:   []operation.NodeReport{plane("a", "no answer"), node("b", "no answer")},
				Members: []etcd.Member{member("a", "")}, Kubernetes: kube("a", "b"),
			},
			[]string{"the Talos API (port 50000) is unreachable"},
		},
		{
			"we do not reach Talos of one",
			health.ClusterReport{
				Nodes:   []operation.NodeReport{plane("a", ""), plane("b", "no answer")},
				Members: []etcd.Member{member("a", "Running"), member("b", "")}, Kubernetes: kube("a", "b"),
			},
			[]string{"node b: no answer"},
		},
		{
			"we reach nothing of it",
			health.ClusterReport{
				Nodes: []operation.NodeReport{plane("a", "no answer"), plane("b", "no answer")}, Members: []etcd.Member{member("a", ""), member("b", "")},
				Kubernetes: health.KubernetesReport{Problem: "no answer"},
			},
			[]string{"etcd: no control plane listed the members", "Kubernetes API: no answer", "node a: no answer", "node b: no answer"},
		},
		{
			"a member that is no server here is dead, and another is not",
			health.ClusterReport{
				Nodes: []operation.NodeReport{plane("a", "")}, Members: []etcd.Member{member("a", "Running"), {Hostname: "b"}, {Hostname: "c"}}, Kubernetes: strangers,
			},
			[]string{"etcd: 2 of 3 members are running", "node c: Kubernetes reports it as not Ready"},
		},
		{
			"a node was not asked",
			health.ClusterReport{
				Nodes:   []operation.NodeReport{{Skipped: true, Problem: "no time", Server: fleet.Server{ID: "a"}}},
				Members: []etcd.Member{member("a", "Running")}, Kubernetes: kube("a"),
			},
			nil,
		},
		{
			"two of three run",
			health.ClusterReport{Members: []etcd.Member{member("a", "Running"), member("b", "Running"), member("c", "")}, Kubernetes: kube()},
			[]string{"etcd: 2 of 3 members are running"},
		},
		{
			"one of three runs",
			health.ClusterReport{Members: []etcd.Member{member("a", "Running"), member("b", ""), member("c", "")}, Kubernetes: kube()},
			[]string{"etcd: no quorum, 1 of 3 members are running and 2 are needed"},
		},
		{
			"a learner has no vote", health.ClusterReport{Members: []etcd.Member{member("a", "Running"), {Learner: true}}, Kubernetes: kube()}, nil,
		},
		{
			"control planes differ",
			health.ClusterReport{Members: []etcd.Member{member("a", "Running", "b")}, Kubernetes: kube()},
			[]string{"etcd: control planes list different members"},
		},
		{
			"a service ails, and Kubernetes lacks the node",
			health.ClusterReport{Nodes: []operation.NodeReport{node("a", "", "kubelet: Failed")}, Members: []etcd.Member{member("a", "Running")}, Kubernetes: kube()},
			[]string{"node a: service kubelet: Failed", "node a: Kubernetes has no node with its name"},
		},
		{"a node is not Ready", health.ClusterReport{Kubernetes: down, Members: []etcd.Member{member("a", "Running")}}, []string{"node a: Kubernetes reports it as not Ready: KubeletNotReady"}},
	} {
		got := tc.look.Problems()
		if len(got) != len(tc.want) {
			t.Errorf("%s: %q, want %q", tc.why, got, tc.want)
			continue
		}
		for i := range got {
			if !strings.HasPrefix(got[i], tc.want[i]) {
				t.Errorf("%s: %q, want %q", tc.why, got[i], tc.want[i])
			}
		}
	}
}

// A control plane that is joining, cordoned or on another Talos version gets a note, not a fault. A long-time learner is a
// fault, because it keeps all others from joining.
func TestNotesOnAHealthyClusterAreNotFaults(t *testing.T) {
	t.Parallel()
	now := time.Now()
	newReport := func(installed time.Duration) health.ClusterReport {
		joins := operation.NodeReport{
			Server: fleet.Server{ID: "b", Name: "b", Installed: fleet.InstallRecord{At: now.Add(-installed)}}, Talos: "v1.14.1", Joining: true,
			Diagnostics: []string{"services: etcd not healthy"},
		}
		return health.ClusterReport{
			At: now, Talos: "v1.14.1", Members: []etcd.Member{{Hostname: "a", State: "Running"}, {Learner: true}},
			Nodes: []operation.NodeReport{{Server: fleet.Server{ID: "a", Name: "a"}, Talos: "v1.13.9"}, joins},
			Kubernetes: health.KubernetesReport{Nodes: []health.KubeNode{
				{Name: "a", ServerID: "a", Ready: true, Cordoned: true}, {Name: "b", ServerID: "b", Ready: true, Cordoned: true, CordonedByOperation: "op-1"},
			}},
		}
	}
	young := newReport(time.Minute)
	if p := young.Problems(); len(p) > 0 {
		t.Errorf("not well: %q", p)
	}

	notes := strings.Join(young.Notes(), "\n")
	for _, want := range []string{"b is joining etcd", "a runs Talos v1.13.9, but the cluster version is v1.14.1", "a is cordoned and accepts no new pods (talos-manager server uncordon a)", "b is cordoned by an operation (talos-manager operation show op-1)"} {
		if !strings.Contains(notes, want) {
			t.Errorf("nobody says %q: %s", want, notes)
		}
	}

	if p := newReport(time.Hour).Problems(); len(p) != 1 || !strings.Contains(p[0], "node b: it is stuck as an etcd learner") {
		t.Errorf("a stuck learner: %q", p)
	}
}

// Faults that an operation is expected to cause are matched by server, so a cluster's fault must name its servers too.
func TestAClusterFaultNamesTheServersThatCauseIt(t *testing.T) {
	t.Parallel()
	newReport := func(silent string, states ...string) (l health.ClusterReport) {
		for i, state := range states {
			id := string(rune('a' + i))
			l.Members = append(l.Members, etcd.Member{Hostname: id, ServerID: id, State: state})
			l.Nodes = append(l.Nodes, operation.NodeReport{Server: fleet.Server{ID: id, Assignment: fleet.Assignment{Role: fleet.ControlPlane}}})
		}
		l.Kubernetes.Problem = silent
		return l
	}
	for _, tc := range []struct {
		why, check, causes string
		look               health.ClusterReport
	}{
		{"one of three is missing", fleet.FaultEtcd, "c", newReport("", "Running", "Running", "")},
		{"two of three are", fleet.FaultEtcd, "b c", newReport("no answer", "Running", "", "")},
		{"Kubernetes is silent without them", fleet.FaultAPI, "b c", newReport("no answer", "Running", "", "")},
		{"the only one is", fleet.FaultEtcd, "a", newReport("no answer", "")},
		{"Kubernetes is silent without its only control plane", fleet.FaultAPI, "a", newReport("no answer", "")},
		{"Kubernetes is silent, and has three", fleet.FaultAPI, "", newReport("no answer", "Running", "Running", "")},
	} {
		all := tc.look.Faults()
		i := slices.IndexFunc(all, func(t fleet.Fault) bool { return t.Check == tc.check })
		if i < 0 || strings.Join(all[i].SourceServerIDs(), " ") != tc.causes {
			t.Errorf("%s: %+v", tc.why, all)
		}
	}
}
