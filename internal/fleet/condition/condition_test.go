package condition_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

var update = flag.Bool("update", false, "write the golden files anew")

var noon = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

// checkGolden compares got with a reviewed file in testdata.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := "testdata/" + name
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Errorf("%s (-want +got), -update writes it anew:\n%s", path, diff)
	}
}

func writeCondition(b *strings.Builder, label string, c condition.Condition) {
	since := ""
	if !c.Since.IsZero() {
		since = c.Since.Format(" (15:04)")
	}
	fmt.Fprintf(b, "%-44s %-9s %-13s %s%s", label, c.Level, c.Code, c.Word, since)
	if c.Reason != "" {
		fmt.Fprintf(b, ": %s", c.Reason)
	}
	b.WriteByte('\n')
}

// operationsInEachState returns nil, followed by an operation of this kind in each state.
func operationsInEachState(kind string) []*fleet.Operation {
	op := fleet.Operation{ID: "o", Kind: kind, ClusterID: "prod", Step: "boot Talos", CreatedAt: noon.Add(time.Hour), UpdatedAt: noon.Add(2 * time.Hour)}
	all := []*fleet.Operation{nil}
	for _, state := range []fleet.OperationState{fleet.Running, fleet.Waiting, fleet.Asking, fleet.Failed, fleet.Cancelled, fleet.Succeeded} {
		one := op
		one.State = state
		switch state {
		case fleet.Waiting:
			one.WaitingFor = "Talos to answer"
		case fleet.Asking:
			one.Question = fleet.Question{Text: "Which disk?", Title: "Which disk?"}
		case fleet.Failed:
			one.Error = "it does not answer"
		}
		if state.IsFinal() {
			one.FinishedAt = noon.Add(3 * time.Hour)
		}
		all = append(all, &one)
	}
	return all
}

// Covers every combination of a server's record and its newest operation.
func TestServerConditions(t *testing.T) {
	var b strings.Builder
	for _, state := range []fleet.State{fleet.Known, fleet.Installing, fleet.Configured, fleet.Ready, fleet.Unhealthy, fleet.Broken} {
		for _, kind := range []string{"server.install", "server.rescue", "server.vswitch"} {
			for _, op := range operationsInEachState(kind) {
				if op == nil && kind != "server.install" {
					continue
				}
				s := fleet.Server{Name: "w-1", State: state, StateSince: noon, Assignment: fleet.Assignment{ClusterID: "prod"}}
				if state == fleet.Unhealthy {
					s.StateReason = "it is switched off"
				}
				label := string(state)
				if op != nil {
					label += ", " + kind + " " + string(op.State)
				}
				c := condition.OfServer(s, op)
				writeCondition(&b, label, c)
				if op != nil && op.State == fleet.Failed && c.Level != condition.Broken && state != fleet.Ready {
					t.Errorf("%s looks like %s", label, c.Level)
				}
				if c.Level == condition.OK && state != fleet.Ready {
					t.Errorf("%s is said to be healthy", label)
				}
			}
		}
	}

	failed := operationsInEachState("server.install")[4]
	for _, tc := range []struct {
		why string
		s   fleet.Server
		op  *fleet.Operation
	}{
		{"free", fleet.Server{State: fleet.Known}, nil},
		{"free, its install failed when it had a cluster", fleet.Server{State: fleet.Known}, failed},
		{"a draft", fleet.Server{State: fleet.Known, Assignment: fleet.Assignment{ClusterID: "prod", Draft: true}}, nil},
		{"not listed any more", fleet.Server{State: fleet.Known, MissingAt: noon}, nil},
		{"a node that is not listed any more", fleet.Server{State: fleet.Ready, MissingAt: noon, Assignment: fleet.Assignment{ClusterID: "prod"}}, nil},
		{"a lost node that is not listed any more", fleet.Server{State: fleet.Unhealthy, MissingAt: noon, Assignment: fleet.Assignment{ClusterID: "prod"}}, nil},
	} {
		writeCondition(&b, tc.why, condition.OfServer(tc.s, tc.op))
	}
	checkGolden(t, "servers.txt", b.String())
}

// parseNodes builds one node per word. "cp+" is a Ready control plane. For workers, "w-" is no longer Ready, "w!" has a stopped
// install, "w?" an install that asks, "w~" is being installed, and "w." is not installed.
func parseNodes(words string) (all []condition.Node) {
	ops := operationsInEachState("server.install")
	for i, word := range strings.Fields(words) {
		role, name := fleet.Worker, fmt.Sprintf("w-%d", i+1)
		if strings.HasPrefix(word, "cp") {
			role, name = fleet.ControlPlane, fmt.Sprintf("cp-%d", i+1)
		}
		s := fleet.Server{Name: name, State: fleet.Known, StateSince: noon.Add(time.Duration(i) * time.Minute), Assignment: fleet.Assignment{ClusterID: "prod"}}
		var op *fleet.Operation
		switch word[len(word)-1] {
		case '+':
			s.State = fleet.Ready
		case '-':
			s.State, s.StateReason = fleet.Unhealthy, "it is switched off"
		case '!':
			op = ops[4]
		case '?':
			op = ops[3]
		case '~':
			op = ops[1]
		}
		all = append(all, condition.Node{Name: name, Role: role, State: s.State, Condition: condition.OfServer(s, op)})
	}

	return all
}

func TestClusterConditions(t *testing.T) {
	well := fleet.HealthStatus{OK: true, Since: noon}
	bad := func(reason string) fleet.HealthStatus {
		return fleet.HealthStatus{Since: noon.Add(time.Hour), Reason: reason}
	}
	fine := fleet.ClusterHealth{API: well, Endpoint: well, Etcd: well}
	var b strings.Builder
	for _, counts := range []struct {
		why    string
		born   bool
		health fleet.ClusterHealth
		nodes  string
	}{
		{"new", false, fleet.ClusterHealth{}, ""},
		{"workers only", false, fleet.ClusterHealth{}, "w. w."},
		{"assigned", false, fleet.ClusterHealth{}, "cp. w."},
		{"first installs", false, fleet.ClusterHealth{}, "cp~ w~"},
		{"one of the first installs stopped", false, fleet.ClusterHealth{}, "cp! cp~ w~"},
		{"the first installs ask", false, fleet.ClusterHealth{}, "cp? cp? cp? w? w?"},
		{"well", true, fine, "cp+ cp+ cp+ w+"},
		{"well, nobody looked yet", true, fleet.ClusterHealth{}, "cp+ w+"},
		{"one server is not installed", true, fine, "cp+ w+ w."},
		{"it grows", true, fine, "cp+ w+ w~"},
		{"an install stopped while others go on", true, fine, "cp+ w! w~ w~"},
		{"half the installs stopped", true, fine, "cp+ w! w! w! w! w~"},
		{"an install asks", true, fine, "cp+ w? w!"},
		{"a worker is down", true, fine, "cp+ w+ w+ w-"},
		{"most workers are down", true, fine, "cp+ w+ w- w- w-"},
		{"a control plane is down", true, fine, "cp+ cp+ cp- w+"},
		{"the endpoint is silent", true, fleet.ClusterHealth{API: well, Etcd: well, Endpoint: bad("the endpoint does not answer")}, "cp+ w+"},
		{"only Talos is silent", true, fleet.ClusterHealth{API: well, Endpoint: well, Etcd: well, Talos: bad("Talos does not answer on port 50000")}, "cp+ w+"},
		{"etcd has no quorum", true, fleet.ClusterHealth{API: well, Etcd: bad("etcdserver: no leader")}, "cp+ cp- cp-"},
		{"Kubernetes is silent", true, fleet.ClusterHealth{API: bad("the Kubernetes API does not answer"), Etcd: well}, "cp- w-"},
		{"etcd is full", true, fleet.ClusterHealth{API: well, Etcd: bad("etcd has an alarm: NOSPACE"), Members: []fleet.EtcdMember{{ID: 1, Name: "cp-1", Running: true, Leader: true}}}, "cp+ w+"},
		{"all servers have left", true, fine, ""},
		{"its control planes have left", true, fine, "w+ w+"},
		{"all are down, nobody looked yet", true, fleet.ClusterHealth{}, "cp- w-"},
	} {
		c := fleet.Cluster{CreatedAt: noon, Health: counts.health}
		if counts.born {
			c.BootstrappedAt = noon
		}
		cond := condition.OfCluster(c, parseNodes(counts.nodes))
		writeCondition(&b, counts.why, cond.Condition)
		if strings.ContainsAny(counts.nodes, "-!?") && cond.Level != condition.Broken && cond.Level != condition.Attention {
			t.Errorf("%s: trouble looks like %q", counts.why, cond.Level)
		}
	}
	checkGolden(t, "clusters.txt", b.String())
}

func TestOperationConditions(t *testing.T) {
	var b strings.Builder
	for _, op := range operationsInEachState("server.install")[1:] {
		writeCondition(&b, string(op.State), condition.OfOperation(*op))
	}
	checkGolden(t, "operations.txt", b.String())
}
