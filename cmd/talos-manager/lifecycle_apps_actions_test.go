package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// applicationActions are the actions of seeds on real Kubernetes. Each leaves a pool of two or three.
var applicationActions = []action[*applications]{
	{"reboot the cluster", 3, always, (*applications).rebootCluster},
	{"reboot at the limit of a PDB", 2, always, (*applications).rebootAtBudgetLimit},
	{"reboot under a pod that tolerates the cordon", 1, always, (*applications).rebootUnderTolerantPod},
	{"upgrade Talos", 3, (*applications).hasOldTalos, func(a *applications) { a.maintain(a.upgradeTalos) }},
	{"roll the pool", 3, always, func(a *applications) { a.maintain(a.rollPool) }},
	{"roll a pool with a local volume", 1, always, (*applications).rollWithLocalVolume},
	{"scale the pool", 3, always, (*applications).resizePool},
	{"scale down beside a local volume", 2, always, (*applications).scaleDownBesideLocalVolume},
	{"scale down while cut off", 2, always, (*applications).scaleDownWhileCutOff},
	{"delete the last pool of a location", 2, always, (*applications).deleteLastPoolOfLocation},
	{"deploy what cannot start", 1, always, (*applications).deployWhatCannotStart},
	{"patch and apply", 2, always, (*applications).patchAndApply},
	{"switch the firewall", 2, always, (*applications).switchFirewall},
	{"upgrade an add-on", 1, always, (*applications).upgradeAddon},
	{"recover etcd", 2, always, (*applications).recoverEtcd},
	{"restore the manager", 2, always, (*applications).restoreManagerAfterScaling},
	{"each control plane off", 1, always, (*applications).powerOffEachControlPlane},
	{"power off the node with a volume", 2, always, (*applications).powerOffNodeWithVolume},
	{"private link down", 1, always, (*applications).breakPrivateLink},
	{"hung node", 2, always, (*applications).hangPoolMember},
	{"deleted at the provider", 2, always, (*applications).deletePoolMember},
}

func always(*applications) bool { return true }

// runApplicationsScenario has a step for each way in which the manager has harmed an application.
func runApplicationsScenario(t *testing.T) {
	t.Parallel()
	a := newApplications(newRealLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/applications"))
	a.step("reboot the cluster", a.rebootCluster)
	a.step("reboot at the limit of a PDB", a.rebootAtBudgetLimit)
	a.step("reboot under a pod that tolerates the cordon", a.rebootUnderTolerantPod)
	a.step("upgrade Talos", func() { a.maintain(a.upgradeTalos) })
	a.step("roll a pool with a local volume", a.rollWithLocalVolume)
	a.step("scale down beside a local volume", a.scaleDownBesideLocalVolume)
	a.step("scale down while cut off", a.scaleDownWhileCutOff)
	a.step("delete the last pool of a location", a.deleteLastPoolOfLocation)
	a.step("deploy what cannot start", a.deployWhatCannotStart)
	a.step("power off the node with a volume", a.powerOffNodeWithVolume)
	a.step("private link down", a.breakPrivateLink)
	a.step("retype control planes with local volumes", a.retypeWithLocalVolumes)
	a.step("recover etcd", a.recoverEtcd)
}

// retypeWithLocalVolumes checks that --yes buys and deletes nothing while the queue has its data on the control planes.
func (a *applications) retypeWithLocalVolumes() {
	a.wantExit(10, "default/data-queue-0", "cluster", "control-planes", a.name, "--type", largerType, "--yes", "--wait")
}

// resizePool scales the pool from two to three, or back.
func (a *applications) resizePool() { a.scale(2 + 3 - a.poolSize) }

func (a *applications) rebootCluster() {
	before := a.bootIDs()
	a.maintain(func() {
		a.change(func() error {
			for node, id := range a.bootIDs() {
				if id == before[node] {
					return fmt.Errorf("%s has not rebooted", node)
				}
			}
			return a.verifySize()
		}, "cluster", "reboot", a.name, "--yes", "--wait")
	})
}

func (a *applications) bootIDs() map[string]string {
	nodes, err := a.api.CoreV1().Nodes().List(a.t.Context(), metav1.ListOptions{})
	a.must(err)
	ids := map[string]string{}
	for _, n := range nodes.Items {
		ids[n.Name] = n.Status.NodeInfo.BootID
	}
	return ids
}

// attempt runs a command that the manager may refuse, or stop to ask about. The user then gives up.
func (a *applications) attempt(args ...string) {
	const refused, needsInput = 6, 11
	wait := a.start(binaryPath(a.t), args...)
	isInterrupted := a.interruptIfInjected()
	switch out, code := wait(); {
	case code == refused || code == needsInput:
		a.cancelOperations()
	case code != 0 && !isInterrupted:
		a.t.Fatalf("%q exited with %d:\n%s", args, code, out)
	}
	a.settle()
}

// rebootAtBudgetLimit reboots the node of one queue member while another member is down.
func (a *applications) rebootAtBudgetLimit() {
	crashing := a.podsWhere("role=primary", isHealthy)[0].Spec.NodeName // so that the database is not in the way
	a.note("the queue crashes on %s", crashing)
	a.markFaulty(crashing)
	a.sim.Kubernetes.SetCrashing(crashing, "queue", true)
	defer a.sim.Kubernetes.SetCrashing(crashing, "queue", false)
	a.await(a.objectHas("2/0", "{.status.currentHealthy}/{.status.disruptionsAllowed}", "pdb/queue"))
	a.attempt("server", "reboot", a.podsWhere("app=queue", isHealthy)[0].Spec.NodeName, "--yes", "--wait")
}

// rebootUnderTolerantPod reboots a node to which the scheduler returns each successor of an evicted pod.
func (a *applications) rebootUnderTolerantPod() {
	const maxPods = 3
	node := a.pickPoolMember().Name
	defer a.run(extraApp{name: "tolerant", podSpec: `tolerations: [{operator: Exists}]
      affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference:
        {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [` + node + `]}]}}]}}`})()

	a.cli("server", "reboot", node, "--yes")
	seen := map[string]bool{}
	a.await(func() error {
		for _, p := range a.podsWhere("app=tolerant", func(p corev1.Pod) bool { return p.Spec.NodeName == node }) {
			seen[p.Name] = true
		}
		if len(seen) > maxPods {
			a.report(maintenanceFinishes, "tolerant", "it has had %d pods on %s", len(seen), node)
			a.cancelOperations()
		}
		return a.activeWork()
	})
}

// extraApp is a Deployment of one pod with a claim, all of one name.
type extraApp struct {
	name      string
	claimSpec string // YAML
	podSpec   string // likewise
}

const extraAppManifest = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %[1]s}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
  %[2]s
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      containers: [{name: app, image: apps.invalid/app, volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: %[1]s}}]
      %[3]s
`

// create deploys the application. remove first checks that its volume has survived.
func (a *applications) create(app extraApp) (remove func()) {
	file := filepath.Join(a.home, app.name+".yaml")
	a.must(os.WriteFile(file, fmt.Appendf(nil, extraAppManifest, app.name, app.claimSpec, app.podSpec), 0o600))
	a.kubectl("create", "--validate=false", "-f", file)
	return func() {
		a.kubectl("delete", "deployment", app.name)
		a.checkVolumes()
		for _, v := range a.volumes {
			if v.Spec.ClaimRef.Name == app.name {
				a.giveUp(v)
			}
		}
		a.kubectl("delete", "--ignore-not-found", "persistentvolumeclaim", app.name)
	}
}

// run is like create, and waits until the application has its volume.
func (a *applications) run(app extraApp) (remove func()) {
	remove = a.create(app)
	a.await(a.objectHas("1", "{.status.readyReplicas}", "deployment", app.name))
	a.trackVolumes()
	return remove
}

// runOnNewestMember puts a local volume on the pool member that a scale-down would otherwise pick.
func (a *applications) runOnNewestMember(name string) (remove func()) {
	byAge := func(m, other *world.Machine) int { return cmp.Compare(m.Number, other.Number) }
	a.createLocalVolume(name, slices.MaxFunc(a.machines(a.poolPattern()), byAge))
	return a.run(extraApp{name: name, claimSpec: "storageClassName: local"})
}

func (a *applications) scaleDownBesideLocalVolume() {
	a.scale(3)
	defer a.runOnNewestMember("seen")()
	a.scale(2)
}

// scaleDownWhileCutOff scales down during a short outage, which is over before the manager deletes anything.
func (a *applications) scaleDownWhileCutOff() {
	a.scale(3)
	remove := a.runOnNewestMember("unseen")
	a.allow(1, a.poolPattern(), deleted, wiped)
	a.note("the manager is cut off from Kubernetes for the next command")
	reconnect := a.cutOff(kubernetesAPI)
	_, code := a.start(binaryPath(a.t), "pool", "scale", a.name, "pool", "--count", "2", "--yes")()
	reconnect()
	if code == 0 {
		a.attempt("pool", "show", a.name, "pool", "--wait")
	}
	remove()
	a.poolSize = len(a.machines(a.poolPattern()))
	a.scale(2)
}

// rollWithLocalVolume rolls the pool with --yes. If the manager keeps the member with the volume, the user deletes the
// application, and rolls again.
func (a *applications) rollWithLocalVolume() {
	old, remove := a.machines(a.poolPattern()), a.runOnNewestMember("rolled")
	a.allow(a.poolSize, a.poolPattern(), bought, deleted, wiped)
	a.maintain(func() { a.attempt("pool", "update", a.name, "pool", "--roll", "--yes", "--wait") })
	remove()
	if slices.ContainsFunc(old, func(m *world.Machine) bool { return !a.isDeleted(m) }) {
		a.maintain(a.rollPool)
	}
}

// deleteLastPoolOfLocation deletes the only node that can use a Cloud volume.
func (a *applications) deleteLastPoolOfLocation() {
	pattern := a.name + "-far-*"
	hasServers := func(want int) func() error {
		return func() error {
			if got := len(a.machines(pattern)); got != want || len(a.nodes()) != a.size+a.poolSize+want {
				return fmt.Errorf("the pool has %d servers, want %d nodes", got, want)
			}
			return nil
		}
	}
	a.allow(1, pattern, bought, deleted, wiped)
	a.change(hasServers(1), "cluster", "workers", a.name, "--group", "far", "--type", serverType, "--location", "nbg1",
		"--count", "1", "--yes", "--wait")
	remove := a.run(extraApp{name: "archive", podSpec: "nodeSelector: {csi.hetzner.cloud/location: nbg1}"})

	deletePool := []string{"pool", "delete", a.name, "far", "--yes", "--wait"}
	a.attempt(deletePool...)
	remove()
	if hasServers(0)() != nil {
		a.change(hasServers(0), deletePool...)
	}
}

func (a *applications) deployWhatCannotStart() {
	apps := map[string]extraApp{
		"oversized": {podSpec: "initContainers: [{name: init, image: apps.invalid/app, resources: {requests: {cpu: 64}}}]"},
		"misplaced": {podSpec: "nodeSelector: {disk: none}"},
		"unbound":   {claimSpec: "storageClassName: missing"},
	}
	names := slices.Sorted(maps.Keys(apps))
	for _, name := range names {
		defer a.create(extraApp{name, apps[name].claimSpec, apps[name].podSpec})()
		a.awaitPending(name)
	}
	a.checkStatus(statusDelay, names...)
}

func (a *applications) awaitPending(app string) {
	a.await(func() error {
		if !a.isPending(app) {
			return fmt.Errorf("%s has no Pending pod", app)
		}
		return nil
	})
}

// powerOffNodeWithVolume leaves a new pod waiting for the Cloud volume that the dead node still holds.
func (a *applications) powerOffNodeWithVolume() {
	m := a.machines(a.podsWhere("app=files", isHealthy)[0].Spec.NodeName)[0]
	a.powerOff(m)
	a.awaitPending("files")
	a.checkStatus(statusDelay, "files")

	a.change(func() error { return nil }, "server", "drain", m.Name, "--yes", "--wait")
	a.await(a.objectHas("1", "{.status.readyReplicas}", "deployment", "files"))
	a.note("%s is powered on in the Hetzner Console", m.Name)
	m.PowerOn()
	a.await(func() error {
		if taints := a.kubectl("get", "node", m.Name, "-o", "jsonpath={.spec.taints}"); strings.Contains(taints, "NoExecute") {
			return fmt.Errorf("%s still has the taints %s", m.Name, taints)
		}
		return nil
	})
	a.cli("server", "uncordon", m.Name, "--wait")
}

// breakPrivateLink cuts a node off from the private network. It stays Ready, but the cluster must not count as healthy.
func (a *applications) breakPrivateLink() {
	m := a.pickPoolMember()
	a.note("the private link of %s goes down", m.Name)
	a.markFaulty(m.Name)
	m.SetPrivateLinkDown(true)
	a.wantExit(1, m.Name, "cluster", "health", a.name)
	m.SetPrivateLinkDown(false)
	a.awaitCondition("healthy", "")
}

func (a *applications) restoreManagerAfterScaling() {
	a.restoreManager(pick(a.rand, backupRestore, databaseCopy), a.resizePool)
	a.resumeClusters()
}
