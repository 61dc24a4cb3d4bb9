package cloud_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

const downWithBalancers = `{"yes": true, "deleteLoadBalancers": true}`

func (s *shop) submit(method string, body map[string]any, pathFormat string, id int64) {
	s.Sim.Cloud.Submit(operationtest.CloudToken, method, fmt.Sprintf(pathFormat, id), body)
}

// addService creates a Service, and its load balancer in the first network, as the cloud controller would.
func (s *shop) addService(name, adopts string) (id int64, balancerName string) {
	time.Sleep(20 * s.WorldSecond()) // until the API load balancer has checked its target
	service, err := s.Clientset(s.t).Core.Services("default").Create(s.t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{"load-balancer.hetzner.cloud/name": adopts}},
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, Ports: []corev1.ServicePort{{Port: 80}}},
	}, metav1.CreateOptions{})
	s.check(err)
	balancerName = cmp.Or(adopts, "a"+strings.ReplaceAll(string(service.UID), "-", "")[:31])
	network := s.Sim.Cloud.Networks(operationtest.CloudToken)[0].ID
	id, _ = s.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, balancerName, network, 80)
	s.submit("PUT", map[string]any{"labels": map[string]any{"hcloud-ccm/service-uid": service.UID}}, "/load_balancers/%d", id)
	return id, balancerName
}

func (s *shop) addTarget(balancer int64, server string) {
	target := map[string]any{"type": "server", "server": map[string]any{"id": s.Machine(s.t, server).Number}}
	s.submit("POST", target, "/load_balancers/%d/actions/add_target", balancer)
}

func (s *shop) addCSIVolume(name, clusterID string) {
	manager, err := s.Store.ManagerID(s.t.Context())
	s.check(err)
	s.Sim.Cloud.Submit(operationtest.CloudToken, "POST", "/volumes", map[string]any{
		"name": name, "size": 100, "location": "fsn1", "labels": provider.ClusterLabels(manager, clusterID),
	})
}

func (s *shop) wantOrphans(want ...string) {
	s.t.Helper()
	left, err := s.Orphans.List(s.t.Context(), client.LeftoverFilter{})
	s.check(err)
	if got := lists.Map(left.Items, func(l client.Leftover) string { return l.Name }); !slices.Equal(got, want) {
		s.t.Errorf("orphaned: %q, want %q", got, want)
	}
}

func TestDownDeletesLoadBalancersAndTheNetworkDespiteCrashes(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		id, _ := s.addService("web", "")
		s.addTarget(id, "prod-control-plane-1")
		s.wantOrphans()
		s.addCSIVolume("data", s.ClusterRecord(t).ID)

		op := s.StartAs(t, operationtest.CrashActor, verb.DestroyCluster, "prod", downWithBalancers)
		s.WantLog(t, s.WaitSuccessAfterCrashes(t, op.ID), "(lb11, Service default/web) at 7.49 EUR",
			"volume data (100 GB) remains and costs 5.72 EUR")
		s.wantResources("data")
		s.wantOrphans("data")
		if c := s.ClusterRecord(t); c.Cloud != (fleet.CloudLinks{}) || c.Endpoint != fleet.PendingEndpoint {
			t.Errorf("the record keeps %+v and %s", c.Cloud, c.Endpoint)
		}
	})
}

func TestDownKeepsAdoptedProtectedAndSharedResources(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		other := s.buy(productionServers("stage"))
		s.WaitSuccess(t, other.Operation.ID)
		s.addService("adopting", "mine")
		id, protected := s.addService("protected", "")
		s.submit("POST", map[string]any{"delete": true}, "/load_balancers/%d/actions/change_protection", id)
		id, shared := s.addService("shared", "")
		s.addTarget(id, "stage-control-plane-1")

		s.addCSIVolume("labeled", s.ClusterRecord(t).ID)
		s.addCSIVolume("of-stage", other.Cluster.ID)
		s.Sim.Cloud.AddVolume(s.Machine(t, "prod-control-plane-1"), "claimed", 10)
		for _, v := range s.Sim.Cloud.Volumes(operationtest.CloudToken)[1:] {
			pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: v.Name}}
			pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.hetzner.cloud", VolumeHandle: fmt.Sprint(v.ID)}
			_, err := s.Clientset(t).Core.PersistentVolumes().Create(t.Context(), pv, metav1.CreateOptions{})
			s.check(err)
		}
		s.Sim.Cloud.AddVolume(s.Machine(t, "prod-control-plane-1"), "manual", 10)

		op := s.destroy(`{"yes": true, "deleteLoadBalancers": true, "deleteVolumes": true, "deleteRecord": true}`)
		s.WantLog(t, op, "may have been adopted) remains and costs 7.49", "protected) remains and costs 7.49",
			"default/shared, still in use) remains", "network prod (10.0.0.0/16, still in use) remains")
		s.wantResources("prod", "stage", "stage-api", "mine", protected, shared, "of-stage", "manual")
	})
}

func TestDownKeepsServiceLoadBalancersIfKubernetesIsUnreachable(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		id, name := s.addService("web", "")
		s.addTarget(id, "prod-control-plane-1")
		s.FailDial.Store(func(address string) bool { return strings.HasSuffix(address, ":6443") })
		s.CloseConnections("")

		s.WantLog(t, s.destroy(downWithBalancers), "Kubernetes API is unreachable", name+" (lb11) remains and costs 7.49")
		s.wantResources("prod", name)
	})
}

func TestDownDeletesTheLoadBalancerOfALostResponse(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/load_balancers", Status: 504, Applied: true})
		ordered := s.buy(productionServers("prod"))
		s.WaitForReason(t, ordered.Operation.ID, "Hetzner to create")
		s.check(s.Ops.Engine.Cancel(t.Context(), ordered.Operation.ID, "test"))
		s.wantResources("prod", "prod-api")
		if c := s.ClusterRecord(t); !c.AwaitsBalancer() {
			t.Fatal("the load balancer is already recorded")
		}
		s.destroy(downWithBalancers)
		s.wantResources()

		again := controlPlanes(1)
		again.CreateLoadBalancer = true
		s.WaitSuccess(t, s.buy(again).Operation.ID)
		s.wantResources("prod-api")
	})
}

func TestDestroyKeepsAndListsTheLoadBalancerAndTheNetwork(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		s.WantLog(t, s.destroy(`{"yes": true}`), "prod-api (lb11) remains and costs 7.49")
		s.wantOrphans("prod-api", "prod")
		s.check(s.Manager.DeleteCluster(t.Context(), "test", "prod"))
		s.wantOrphans("prod-api", "prod")

		// Resources that were given by name stay, although they have this manager's label.
		n := controlPlanes(1)
		n.NewCluster = &client.NewCluster{Name: "prod", LoadBalancer: "prod-api", CloudNetwork: "prod"}
		s.WaitSuccess(t, s.buy(n).Operation.ID)
		s.destroy(downWithBalancers)
		s.wantOrphans("prod-api", "prod")
	})
}

func TestASecondDownRemembersTheServicesOfAFailedOne(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		s.addService("web", "")
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "DELETE", Path: "/load_balancers/*", Status: 403, Code: "forbidden"})
		s.WantFailure(t, s.Start(t, verb.DestroyCluster, "prod", downWithBalancers).ID, "delete load balancer", "")
		s.wantServersLeft(0)
		s.destroy(downWithBalancers)
		s.wantResources()
	})
}

func TestDownAfterDestroyDeletesTheLoadBalancersOfServices(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		_, name := s.addService("web", "")
		s.destroy(`{"yes": true}`)
		s.wantResources("prod", "prod-api", name)
		s.destroy(downWithBalancers)
		s.wantResources()
	})
}
