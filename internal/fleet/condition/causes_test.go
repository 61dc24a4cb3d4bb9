package condition_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// scene builds a snapshot of the cluster prod, with three control planes, ten minutes after noon.
type scene struct{ condition.Snapshot }

func newScene() *scene {
	well := fleet.HealthStatus{OK: true, Since: noon}
	health := fleet.ClusterHealth{API: well, Endpoint: well, Etcd: well, Talos: well}
	for i := range 3 {
		health.Members = append(health.Members, fleet.EtcdMember{Name: fmt.Sprint("cp-", i+1), Running: true, Leader: i == 0})
	}
	return &scene{condition.Snapshot{
		Now: noon.Add(10 * time.Minute), Clusters: []fleet.Cluster{{ID: "prod", Name: "prod", BootstrappedAt: noon, Health: health}},
		Servers: map[string]fleet.Server{}, Latest: map[string]*fleet.Operation{},
	}}
}

// node adds a node that has been in the state since noon. change may be nil.
func (s *scene) node(name string, state fleet.State, change func(*fleet.Server)) {
	v := fleet.Server{
		ID: name, Name: name, Provider: fleet.HetznerRobot, Power: fleet.PowerOn, State: state, StateSince: noon,
		Assignment: fleet.Assignment{ClusterID: "prod", Role: fleet.GuessRole(name)},
	}
	if change != nil {
		change(&v)
	}
	s.Servers[name] = v
}

func (s *scene) fault(node, check string, detail fleet.FaultDetail, remedies ...fleet.Remedy) {
	s.Faults = append(s.Faults, fleet.Fault{
		ClusterID: "prod", ServerID: node, Node: node, Check: check, Reason: "it fails", Detail: detail, Urgent: true, Since: noon, Hint: fleet.Advice{Remedies: remedies},
	})
}

// operation adds an operation that anna started a minute before noon, unless op has a time.
func (s *scene) operation(op fleet.Operation) {
	op.ID, op.ClusterID, op.Actor, op.UpdatedAt = fmt.Sprint("op-", op.ServerID), "prod", "anna", noon
	if op.CreatedAt.IsZero() {
		op.CreatedAt = noon.Add(-time.Minute)
	}
	switch op.State {
	case fleet.Succeeded:
		op.FinishedAt = op.CreatedAt
	case fleet.Failed:
		op.FinishedAt, s.Stopped = noon, append(s.Stopped, op)
	case fleet.Asking:
		s.Stopped, s.Active = append(s.Stopped, op), append(s.Active, op)
	default:
		s.Active = append(s.Active, op)
	}
	if op.ServerID != "" {
		s.Latest[op.ServerID] = &op
	}
}

func (s *scene) loseQuorum() {
	h := &s.Clusters[0].Health
	h.Members[0].Leader, h.Members[1].Running, h.Members[2].Running = false, false, false
}

// loseQuorumDuring makes cp-2 go off, and cp-3 go down for an operation that is in time.
func (s *scene) loseQuorumDuring(v verb.Verb) {
	s.Now = noon.Add(time.Minute)
	s.node("cp-2", fleet.Unhealthy, off)
	s.node("cp-3", fleet.Unhealthy, nil)
	s.operation(fleet.Operation{Kind: v.Kind, ServerID: "cp-3", State: fleet.Running})
	s.loseQuorum()
}

// cutOff makes the whole cluster silent, after some control planes were given up as lost.
func (s *scene) cutOff(lostNames ...string) {
	s.fault("", fleet.FaultAPI, fleet.FaultDetail{})
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		if slices.Contains(lostNames, name) {
			s.node(name, fleet.Unhealthy, lost)
			continue
		}
		s.node(name, fleet.Unhealthy, nil)
		s.fault(name, fleet.FaultTalos, fleet.FaultDetail{Code: fleet.CutOff})
	}
}

func gone(s *fleet.Server) { s.MissingAt = noon }
func off(s *fleet.Server)  { s.Power = fleet.PowerOff }
func lost(s *fleet.Server) { s.Power, s.Lost.At = fleet.PowerOff, noon }

// Covers the texts, and the situations that package reconcile does not reach with the simulator.
func TestCauses(t *testing.T) {
	var b strings.Builder
	for _, tc := range []struct {
		why   string
		build func(*scene)
	}{
		{"two control planes are off", func(s *scene) {
			s.node("cp-2", fleet.Unhealthy, off)
			s.node("cp-3", fleet.Unhealthy, off)
			s.node("w-1", fleet.Unhealthy, nil)
			s.loseQuorum()
		}},
		{"one control plane is off, and one is lost", func(s *scene) {
			s.node("cp-2", fleet.Unhealthy, lost)
			s.node("cp-3", fleet.Unhealthy, off)
			s.loseQuorum()
		}},
		{"etcd is being restored", func(s *scene) {
			s.node("cp-2", fleet.Unhealthy, lost)
			s.node("cp-3", fleet.Unhealthy, lost)
			s.loseQuorum()
			s.operation(fleet.Operation{Kind: verb.Recover.Kind, State: fleet.Running})
		}},
		{"two control planes are gone", func(s *scene) {
			s.node("cp-2", fleet.Unhealthy, gone)
			s.node("cp-3", fleet.Unhealthy, gone)
			s.loseQuorum()
		}},
		{"two control planes work, and are not listed", func(s *scene) {
			s.node("cp-2", fleet.Ready, gone)
			s.node("cp-3", fleet.Ready, gone)
		}},
		{"the manager is cut off, and one control plane is lost", func(s *scene) { s.cutOff("cp-1") }},
		{"the manager is cut off, and two control planes are lost", func(s *scene) { s.cutOff("cp-1", "cp-2") }},
		{"the manager has a new address, which the cluster's firewall shuts out", func(s *scene) {
			s.cutOff()
			s.Firewalls = map[string]string{"prod": "198.51.100.9"}
		}},
		{"a node of a cluster with a firewall does not answer the manager", func(s *scene) {
			s.node("w-1", fleet.Ready, nil)
			s.fault("w-1", fleet.FaultTalos, fleet.FaultDetail{Code: fleet.Firewalled})
			s.Firewalls = map[string]string{"prod": ""}
		}},
		{"a control plane is off, and another reboots", func(s *scene) { s.loseQuorumDuring(verb.Reboot) }},
		{"a control plane is off, and another is replaced", func(s *scene) { s.loseQuorumDuring(verb.Replace) }},
		{"a control plane is off, and another starts the rescue system", func(s *scene) { s.loseQuorumDuring(verb.Rescue) }},
		{"an old reboot has just been retried", func(s *scene) {
			s.node("w-1", fleet.Unhealthy, nil)
			s.operation(fleet.Operation{Kind: verb.Reboot.Kind, ServerID: "w-1", State: fleet.Running, ResumedAt: s.Now})
		}},
		{"the certificate authority has ended", func(s *scene) {
			s.fault("", fleet.FaultAPI, fleet.FaultDetail{})
			s.fault("", "certificate Kubernetes", fleet.FaultDetail{Code: fleet.CAExpiring, Name: "Kubernetes", At: noon}, fleet.Command("cluster rotate-ca", "prod"))
		}},
		{"a hundred workers are silent", func(s *scene) {
			for i := range 100 {
				s.node(fmt.Sprint("w-", i+1), fleet.Unhealthy, nil)
				s.fault(fmt.Sprint("w-", i+1), fleet.FaultTalos, fleet.FaultDetail{})
			}
		}},
		{"an install has just ended without a CNI", func(s *scene) {
			s.node("cp-1", fleet.Unhealthy, func(v *fleet.Server) { v.StateReason = fleet.NoCNIReason })
			s.operation(fleet.Operation{Kind: verb.Install.Kind, ServerID: "cp-1", State: fleet.Succeeded, CreatedAt: s.Now})
		}},
		{"the node at the endpoint is not Ready, and the endpoint answers", func(s *scene) {
			s.Clusters[0].Endpoint = "https://192.0.2.1:6443"
			s.node("cp-1", fleet.Unhealthy, func(v *fleet.Server) { v.IPv4 = "192.0.2.1" })
		}},
		{"the cloud controller does not find a server", func(s *scene) {
			s.node("w-1", fleet.Ready, func(v *fleet.Server) { v.Name, v.Assignment.Hostname, v.InNetwork = "old", "w-1", true })
			s.fault("w-1", fleet.FaultTaint, fleet.FaultDetail{})
			s.Faults[0].Stage = fleet.StageExpected // found during the install, which has ended
		}},
		{"a kubelet is down after a change", func(s *scene) {
			s.node("w-1", fleet.Unhealthy, nil)
			s.fault("w-1", "service kubelet", fleet.FaultDetail{Code: fleet.ServiceDown, Name: "kubelet", Text: "Failed (unknown field maxPodz)"})
			s.operation(fleet.Operation{Kind: verb.Apply.Kind, ServerID: "w-1", State: fleet.Succeeded})
		}},
		{"a reboot has just ended, and the records lag", func(s *scene) {
			s.Now = noon.Add(time.Minute)
			s.node("w-1", fleet.Unhealthy, nil)
			s.operation(fleet.Operation{Kind: verb.Reboot.Kind, ServerID: "w-1", State: fleet.Succeeded})
			s.Latest["w-1"].FinishedAt = s.Now
		}},
		{"an upgrade left its node down, and the roll-out asks", func(s *scene) {
			s.node("w-1", fleet.Unhealthy, nil)
			s.operation(fleet.Operation{Kind: verb.UpgradeCluster.Kind, State: fleet.Asking})
			s.operation(fleet.Operation{Kind: verb.Upgrade.Kind, ServerID: "w-1", ParentID: "op-", State: fleet.Failed, Step: "wait for the node", Error: "server w-1: it is not Ready"})
		}},
		{"an upgrade of Kubernetes needs a newer Talos", func(s *scene) {
			remedies := []fleet.Remedy{fleet.Command("server install", "w-1"), fleet.Command("server upgrade", "w-1")}
			s.operation(fleet.Operation{Kind: verb.Kubernetes.Kind, State: fleet.Failed, Error: "Talos of w-1 is too old", Cause: fleet.Cause{Remedies: remedies}})
		}},
		{"a hint would start a lost server", func(s *scene) {
			s.node("w-1", fleet.Known, lost)
			remedies := []fleet.Remedy{fleet.Command("server power", "w-1", "on")}
			s.operation(fleet.Operation{Kind: verb.Rescue.Kind, ServerID: "w-1", State: fleet.Failed, Error: "no answer", Cause: fleet.Cause{Remedies: remedies}})
		}},
		{"a wipe stopped, and two resets stopped alike", func(s *scene) {
			for _, name := range []string{"w-1", "w-2"} {
				s.node(name, fleet.Ready, nil)
				s.operation(fleet.Operation{Kind: verb.Reset.Kind, ServerID: name, State: fleet.Failed, Error: "no answer"})
			}
			s.node("w-3", fleet.Ready, nil)
			s.operation(fleet.Operation{Kind: verb.Leave.Kind, ServerID: "w-3", State: fleet.Failed, Error: "a pod cannot leave"})
		}},
		{"three installs stopped alike, and one asks", func(s *scene) {
			for _, name := range []string{"w-1", "w-2", "w-3"} {
				s.node(name, fleet.Broken, nil)
				s.operation(fleet.Operation{Kind: verb.Install.Kind, ServerID: name, State: fleet.Failed, Step: "write the image", Cause: fleet.Cause{Code: fleet.CodeChecksum}})
			}
			s.node("w-4", fleet.Installing, nil)
			s.operation(fleet.Operation{Kind: verb.Install.Kind, ServerID: "w-4", State: fleet.Asking, Question: fleet.Question{Title: "Which disk?"}})
		}},
		{"settings are not applied or wait for a reboot, and a server is cancelled", func(s *scene) {
			for _, name := range []string{"w-1", "w-2"} {
				s.node(name, fleet.Ready, func(v *fleet.Server) { v.DriftedFields, v.DriftedSince = 1, noon })
			}
			s.node("w-3", fleet.Ready, func(v *fleet.Server) { v.PendingReboot = fleet.PendingReboot{BootID: "1", Since: noon} })
			s.node("w-4", fleet.Ready, func(v *fleet.Server) { v.Cancelled = true })
		}},
		{"settings are being applied", func(s *scene) {
			for _, name := range []string{"w-1", "w-2"} {
				s.node(name, fleet.Ready, func(v *fleet.Server) { v.DriftedFields, v.DriftedSince = 1, noon })
			}
			s.operation(fleet.Operation{Kind: verb.ApplyCluster.Kind, State: fleet.Waiting})
		}},
	} {
		s := newScene()
		tc.build(s)
		fmt.Fprintf(&b, "# %s\n", tc.why)
		for _, c := range condition.Causes(s.Snapshot) {
			fmt.Fprintf(&b, "%s, %s: %s\n", c.Level, c.Headline(), strings.TrimSpace(c.Sentence(s.Now)+" "+c.Meaning))
			for _, r := range c.Remedies {
				fmt.Fprintf(&b, "  %s: %.70s%s\n", r.Label, r.Command, map[bool]string{true: " (loses data)"}[r.LosesData])
			}
		}
	}
	checkGolden(t, "causes.txt", b.String())
}

func TestAClusterShowsItsRollOut(t *testing.T) {
	c := newScene().Clusters[0]
	c.Health.Endpoint.OK = false // it points to the node that reboots
	nodes := append(parseNodes("cp+ w+"), condition.Node{Name: "cp-3", State: fleet.Unhealthy, Condition: condition.Condition{Code: condition.Busy}})
	rollOut := fleet.Operation{ID: "op", Kind: verb.UpgradeCluster.Kind, State: fleet.Waiting, Done: 3, Total: 5, Unit: "nodes"}
	got := condition.OfCluster(c, nodes, rollOut).WithCauses(nil, noon)
	if got.Word != "Upgrading Talos, 3 of 5 nodes" || got.Reason != "In progress on cp-3" || got.Level != condition.Working || got.OperationID != "op" {
		t.Errorf("got %+v", got)
	}
}

func TestALesserCauseHidesNoOutage(t *testing.T) {
	s := newScene()
	s.loseQuorum()
	s.Clusters[0].Health.Etcd.OK = false
	got := condition.OfCluster(s.Clusters[0], parseNodes("cp+ w+")).WithCauses([]condition.Cause{{Code: condition.Degraded}}, noon)
	if got.Code != condition.NoQuorum {
		t.Errorf("got %+v", got)
	}
}

func TestEachStopOfAnOperationIsANewAlarm(t *testing.T) {
	s := newScene()
	s.node("w-1", fleet.Unhealthy, nil)
	s.operation(fleet.Operation{Kind: verb.Upgrade.Kind, ServerID: "w-1", ParentID: "op-", State: fleet.Failed})
	var reported []string
	wantNewAlarm := func(when string) {
		t.Helper()
		all := condition.Causes(s.Snapshot)
		if len(all) != 1 || !slices.ContainsFunc(all[0].Alarms, func(alarm string) bool { return !slices.Contains(reported, alarm) }) {
			t.Fatalf("%s: got %+v", when, all)
		}
		reported = append(reported, all[0].Alarms...)
	}
	wantNewAlarm("it fails")
	s.Latest["w-1"].FinishedAt = s.Now
	wantNewAlarm("it fails after a retry")
	s.operation(fleet.Operation{Kind: verb.UpgradeCluster.Kind, State: fleet.Asking})
	wantNewAlarm("its roll-out asks")
}

func TestAHealthyClusterShowsItsPausedPool(t *testing.T) {
	s := newScene()
	s.Faults = []fleet.Fault{{
		ClusterID: s.Clusters[0].ID, Check: fleet.FaultGroup + " web", Reason: "node pool web needs input: paused",
		Stage: fleet.StageSeen, Since: noon,
	}}
	got := condition.OfCluster(s.Clusters[0], parseNodes("cp+ w+")).WithCauses(condition.Causes(s.Snapshot), noon)
	if got.Code != condition.Healthy || !strings.Contains(got.Reason, "paused") {
		t.Errorf("got %+v, want a healthy cluster with the pause as its reason", got)
	}
}

func TestAnOutageIsNotBlamedOnTheEndpoint(t *testing.T) {
	s := newScene()
	s.loseQuorum()
	health := &s.Clusters[0].Health
	health.Etcd.OK, health.Endpoint.OK = false, false
	if got := condition.Causes(s.Snapshot); len(got) != 1 || got[0].Code != condition.NoQuorum {
		t.Errorf("got %d causes, want only the lost quorum: %+v", len(got), got)
	}
}
