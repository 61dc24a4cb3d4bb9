package recovery_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

var token = operationtest.CloudToken

const (
	// smallFile has its endpoint on its only control plane.
	smallFile = `kind: Cluster
name: prod
cloud:
  controlPlanes: {type: cpx22, locations: [fsn1], count: 1}
`
	balancedFile = smallFile + `  createNetwork: true
  createLoadBalancer: true
`
	addons = "addons: [{name: hccm}, {name: hcloud-csi}]\n"
	pool   = "---\nkind: NodePool\nname: prod/web\ntype: cpx22\nlocations: [fsn1]\ncount: 1\n"

	plane, worker = "prod-control-plane-1", "prod-web-1"
)

// A lab is a manager with a Cloud project and the running cluster "prod". Operations of CrashActor crash after each step.
type lab struct {
	*operationtest.Lab
	t *testing.T
}

func inCluster(t *testing.T, file string, test func(*testing.T, *lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{operationtest.New(t), t}
		l.Manager.QuickSecrets = true
		managetest.OK(l.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: token}))(t)
		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps()})
		l.apply(files(file))
		l.settle()
		test(t, l)
	})
}

func files(text string) client.FleetFiles {
	return client.FleetFiles{Files: []client.File{{Name: "f.yaml", Text: text}}, ShareToken: true}
}

// apply applies files with all the consent that their plan asks for.
func (l *lab) apply(r client.FleetFiles) {
	l.t.Helper()
	p := managetest.OK(l.Files.Plan(l.t.Context(), r))(l.t)
	if len(p.Refusals) > 0 {
		l.t.Fatalf("refused: %+v", p.Refusals)
	}
	r.GroupConsent, r.Fingerprint = p.Consent, p.Fingerprint
	for _, id := range managetest.OK(l.Files.Apply(l.t.Context(), "test", r))(l.t).Operations {
		l.wait(id, fleet.Succeeded)
	}
}

// settle runs the manager's loops until no operation is active.
func (l *lab) settle() {
	l.t.Helper()
	for isActive := true; isActive; isActive = l.runLoops() > 0 {
		time.Sleep(2 * time.Second)
	}
}

// runLoops does once what serve does in the background, and returns the number of active operations.
func (l *lab) runLoops() int {
	ctx := l.t.Context()
	r := l.Reconciler
	for _, loop := range []func(context.Context) error{r.ReconcileNodes, r.KeepGroups, r.KeepBalancers, l.Cloud.KeepOrders} {
		_ = loop(ctx) // the next round retries
	}
	return len(managetest.OK(l.Store.Operations(ctx, store.OperationFilter{Active: true}))(l.t))
}

func (l *lab) wait(id string, want fleet.OperationState) (op fleet.Operation) {
	l.t.Helper()
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); time.Sleep(2 * time.Second) {
		l.runLoops()
		if op = managetest.OK(l.Store.Operation(l.t.Context(), id))(l.t); op.State.IsFinal() || op.State == fleet.Asking {
			break
		}
	}
	if op.State != want {
		l.LogOperation(l.t, op)
		l.t.Fatalf("the operation is %s, want %s: %s", op.State, want, op.Error)
	}
	return op
}

// backUp stores a snapshot, and then creates the ConfigMap "after". It returns options that restore the snapshot.
func (l *lab) backUp() verb.RecoverOptions {
	l.t.Helper()
	l.createConfigMap("before")
	var data bytes.Buffer
	l.WithNode(l.t, plane, func(n *talos.Node) error { return n.WriteEtcdSnapshot(l.t.Context(), &data) })
	snapshot := managetest.OK(l.ClusterOps.ImportSnapshot(l.t.Context(), "test", "prod", "etcd.db", l.Now(), &data))(l.t)
	l.createConfigMap("after")
	return verb.RecoverOptions{Confirmation: verb.Confirmation{Yes: true}, Snapshot: snapshot.ID, MaxMonthly: "500"}
}

func (l *lab) createConfigMap(name string) {
	l.t.Helper()
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	managetest.OK(l.Clientset(l.t).Core.ConfigMaps("default").Create(l.t.Context(), object, metav1.CreateOptions{}))(l.t)
}

func (l *lab) wantConfigMaps(want ...string) {
	l.t.Helper()
	all := managetest.OK(l.Clientset(l.t).Core.ConfigMaps("default").List(l.t.Context(), metav1.ListOptions{}))(l.t)
	got := slices.DeleteFunc(lists.Map(all.Items, func(c corev1.ConfigMap) string { return c.Name }), func(name string) bool {
		return name == "kube-root-ca.crt"
	})
	if !slices.Equal(got, want) {
		l.t.Errorf("the ConfigMaps are %q, want %q", got, want)
	}
}

func (l *lab) wantNodes(want ...string) {
	l.t.Helper()
	all := managetest.OK(l.Clientset(l.t).Core.Nodes().List(l.t.Context(), metav1.ListOptions{}))(l.t)
	if got := lists.Map(all.Items, func(n corev1.Node) string { return n.Name }); !slices.Equal(got, want) {
		l.t.Errorf("the Nodes are %q, want %q", got, want)
	}
}

// runWithVolume starts a pod with a new Cloud volume, and returns the volume's name.
func (l *lab) runWithVolume(name string) (volume string) {
	l.t.Helper()
	ctx, core, meta := l.t.Context(), l.Clientset(l.t).Core, metav1.ObjectMeta{Name: name}
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("10Gi")}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: meta, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, Resources: corev1.VolumeResourceRequirements{Requests: size},
	}}
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "c", Image: "postgres"}}, Volumes: []corev1.Volume{{Name: "data", VolumeSource: source}},
	}}
	managetest.OK(core.PersistentVolumeClaims("default").Create(ctx, claim, metav1.CreateOptions{}))(l.t)
	managetest.OK(core.Pods("default").Create(ctx, pod, metav1.CreateOptions{}))(l.t)
	l.pass(3 * time.Minute)
	if volume = managetest.OK(core.PersistentVolumeClaims("default").Get(ctx, name, metav1.GetOptions{}))(l.t).Spec.VolumeName; volume == "" {
		l.t.Fatalf("claim %s is not bound", name)
	}
	return volume
}

// pass lets simulated time pass.
func (l *lab) pass(d time.Duration) { time.Sleep(d / time.Duration(l.Speed)) }

func (l *lab) deleteAtHetzner(names ...string) {
	for _, name := range names {
		l.Sim.Cloud.DeleteServer(l.Machine(l.t, name))
	}
	l.pass(2 * time.Minute)
}

func (l *lab) encode(o verb.RecoverOptions) []byte { return managetest.OK(json.Marshal(o))(l.t) }

func (l *lab) start(o verb.RecoverOptions) string {
	l.t.Helper()
	return l.Start(l.t, verb.Recover, "prod", string(l.encode(o))).ID
}

// wantRefusal checks that a recovery is refused, and that it buys and deletes nothing.
func (l *lab) wantRefusal(code fleet.Code, o verb.RecoverOptions) {
	l.t.Helper()
	before := l.ledger()
	_, err := l.Ops.Start(l.t.Context(), "test", verb.Recover.Kind, "prod", l.encode(o))
	wantRefused(l.t, err, code)
	l.wantLedger(before...)
}

func wantRefused(t *testing.T, err error, code fleet.Code) {
	t.Helper()
	if fleet.KindOf(err) != fleet.Refused || fleet.CauseOf(err).Code != code || fleet.HintOf(err) == "" {
		t.Errorf("got %v (%s, %q), want a refusal with a hint and the code %q", err, fleet.KindOf(err), fleet.CauseOf(err).Code, code)
	}
}

// ledger lists all servers ever bought, without "prod-". Deleted ones end with a minus.
func (l *lab) ledger() (all []string) {
	for _, e := range l.Sim.Cloud.Ledger(token) {
		name := strings.TrimPrefix(e.Name, "prod-")
		if !e.Exists() {
			name += "-"
		}
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

func (l *lab) wantLedger(want ...string) {
	l.t.Helper()
	if got := l.ledger(); !slices.Equal(got, want) {
		l.t.Fatalf("the project has had %q, want %q", got, want)
	}
}

// wantCancelEffects checks that the verb describes the cancellation of an operation before and after etcd has started.
func wantCancelEffects(t *testing.T, op fleet.Operation) {
	t.Helper()
	found := lists.Filter(verb.Recover.CancelEffects, func(e verb.CancelEffect) bool {
		return slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return slices.Contains(e.Steps, s.Name) })
	})
	if len(found) != 2 {
		t.Errorf("its steps have these effects: %+v", found)
	}
}
