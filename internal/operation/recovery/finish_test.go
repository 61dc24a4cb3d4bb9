package recovery_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (l *lab) backUpForRollBack() verb.RecoverOptions {
	options := l.backUp()
	options.RollBack, options.MaxMonthly = true, ""
	return options
}

func TestARollBackCorrectsNodesAndTheToken(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		options := l.backUpForRollBack()
		l.deleteAtHetzner(worker)
		for i := 0; len(l.ledger()) < 3 && i < 60; i++ { // auto-repair
			l.ClockOffset.Add(int64(time.Minute))
			l.settle()
		}
		l.wantLedger("control-plane-1", "web-1-", "web-2")
		change := client.AddonChange{
			Action: client.AddonUpgrade, TokenConsent: client.TokenConsent{ShareToken: true, Token: operationtest.SecondCloudToken},
		}
		_, op, err := l.Manager.ChangeAddon(t.Context(), "test", "prod", client.AddonCloudController, change)
		managetest.Must(t, err)
		l.wait(op.ID, fleet.Succeeded)

		l.wait(l.start(options), fleet.Succeeded)
		l.wantConfigMaps("before")
		l.wantNodes(plane, "prod-web-2")
		if got, want := l.KubeNode(t, "prod-web-2").ProviderID, fmt.Sprint("hcloud://", l.Machine(t, "prod-web-2").Number); got != want {
			t.Errorf("the provider ID is %q, want %q", got, want)
		}
		secret := managetest.OK(l.Clientset(t).Core.Secrets("kube-system").Get(t.Context(), "hcloud", metav1.GetOptions{}))(t)
		if string(secret.Data["token"]) != operationtest.SecondCloudToken {
			t.Error("the cluster has the token of the backup")
		}
	})
}

func TestARollBackNamesVolumesThatDifferFromTheBackup(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		kept := l.runWithVolume("kept")
		l.runWithVolume("gone")
		options := l.backUpForRollBack()
		core := l.Clientset(t).Core
		managetest.Must(t, core.Pods("default").Delete(t.Context(), "gone", metav1.DeleteOptions{}))
		managetest.Must(t, core.PersistentVolumeClaims("default").Delete(t.Context(), "gone", metav1.DeleteOptions{}))
		newer := l.runWithVolume("newer")

		l.WantLog(t, l.wait(l.start(options), fleet.Succeeded), "claim default/gone no longer exists", "orphan delete "+newer)
		wantRefused(t, l.deleteOrphan("volume", kept), fleet.CodeWorkloads)
		managetest.Must(t, l.deleteOrphan("volume", newer))
		if left := l.Sim.Cloud.Volumes(token); len(left) != 1 || left[0].Name != kept {
			t.Errorf("the volumes are %+v, want only %s", left, kept)
		}
	})
}

func TestARetryNeverRestoresAgain(t *testing.T) {
	inCluster(t, balancedFile+pool, func(t *testing.T, l *lab) {
		id, m := l.start(l.backUpForRollBack()), l.Machine(t, worker)
		l.WaitUntil(t, id, time.Hour, func(op fleet.Operation) bool { return op.Step == "wait for etcd" })
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
		m.Reset()
		if op := l.wait(id, fleet.Failed); !strings.HasPrefix(op.Error, "etcd is restored") {
			t.Errorf("it fails with %q", op.Error)
		}

		l.createConfigMap("since")
		m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = false })
		m.Reset()
		l.Retry(t, id)
		wantCancelEffects(t, l.wait(id, fleet.Succeeded))
		l.wantConfigMaps("before", "since")
	})
}

func TestARollBackNamesAServiceWithANewAddress(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		services := l.Clientset(t).Core.Services("default")
		managetest.OK(services.Create(t.Context(), &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{"load-balancer.hetzner.cloud/location": "fsn1"}},
			Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, Ports: []corev1.ServicePort{{Port: 80}}},
		}, metav1.CreateOptions{}))(t)
		l.pass(3 * time.Minute)
		options := l.backUpForRollBack()
		if op := l.wait(l.start(options), fleet.Succeeded); op.Outcome != "" {
			t.Errorf("with its old load balancer: %s", op.Outcome)
		}
		managetest.Must(t, services.Delete(t.Context(), "web", metav1.DeleteOptions{}))
		l.pass(3 * time.Minute)
		l.WantLog(t, l.wait(l.start(options), fleet.Succeeded), "Service default/web has a new load balancer")
	})
}

func TestARollBackNamesAnAddonThatTheRecordLacks(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		options := l.backUpForRollBack()
		_, _, err := l.Manager.ChangeAddon(t.Context(), "test", "prod", client.AddonCSI, client.AddonChange{Action: client.AddonRemove})
		managetest.Must(t, err)
		l.settle()
		l.WantLog(t, l.wait(l.start(options), fleet.Succeeded), "addon install prod "+client.AddonCSI)
	})
}
