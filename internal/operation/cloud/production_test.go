package cloud_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestANewPrivateClusterSpreadsItsWorkers(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		n := productionServers("prod")
		n.Workers = 12
		s.WaitSuccess(t, s.buy(n).Operation.ID)

		var list schema.PlacementGroupListResponse
		s.check(s.Sim.Cloud.Call(operationtest.CloudToken, "GET", "/placement_groups", nil, &list))
		got := lists.Map(list.PlacementGroups, func(g schema.PlacementGroup) string { return fmt.Sprint(g.Name, " ", len(g.Servers)) })
		slices.Sort(got)
		if want := []string{"prod-control-planes 1", "prod-workers 10", "prod-workers-2 2"}; !slices.Equal(got, want) {
			t.Errorf("got the placement groups %q, want %q", got, want)
		}
		if got := s.ClusterRecord(t).PrivateNetwork; got != fleet.NewNetworkRange {
			t.Errorf("the private network is %q", got)
		}
	})
}

func TestADeletedLoadBalancerIsOrderedAgain(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut)
		first := s.buy(productionServers("prod")).Operation
		s.WantFailure(t, first.ID, "sold out", "")
		s.wantOrphans()
		s.submit("DELETE", nil, "/load_balancers/%d", s.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0].ID)

		again := client.NewServers{Cluster: "prod", ControlPlanes: 1, Type: "cpx22", Locations: []string{"nbg1"}}
		s.WaitSuccess(t, s.buy(again).Operation.ID)
		s.wantResources("prod", "prod-api")
		b := s.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0]
		if got := s.ClusterRecord(t).Endpoint; got != fleet.EndpointAt(b.PublicNet.IPv4.IP) {
			t.Errorf("the endpoint is %s, the load balancer at %s", got, b.PublicNet.IPv4.IP)
		}
	})
}

func TestOnlyOurOwnOldCheckOfTheAPIIsUpdated(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		balancer := func() schema.LoadBalancer { return s.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0] }
		for _, c := range []struct{ path, want string }{{"/livez", "/livez"}, {"/version", "/readyz"}} {
			check := map[string]any{"http": map[string]any{"path": c.path, "tls": true, "status_codes": []string{"200", "401", "403"}}}
			s.submit("POST", map[string]any{"listen_port": 6443, "health_check": check}, "/load_balancers/%d/actions/update_service", balancer().ID)
			for range 2 {
				time.Sleep(20 * s.WorldSecond())
				s.ClockOffset.Add(int64(time.Hour))
				s.check(s.Reconciler.KeepBalancers(t.Context()))
			}
			if got := balancer().Services[0].HealthCheck.HTTP.Path; got != c.want {
				t.Errorf("the check of %s became %s, want %s", c.path, got, c.want)
			}
		}
	})
}

func TestAClaimedVolumeIsNoOrphanAndOutlivesAnotherCluster(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(productionServers("prod")).Operation.ID)
		stage := s.buy(productionServers("stage"))
		s.WaitSuccess(t, stage.Operation.ID)
		time.Sleep(20 * s.WorldSecond()) // until the API load balancers have checked their targets
		s.addCSIVolume("moved", stage.Cluster.ID)
		s.addCSIVolume("stranger", "gone")
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "moved"}}
		id := fmt.Sprint(s.Sim.Cloud.Volumes(operationtest.CloudToken)[0].ID)
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "csi.hetzner.cloud", VolumeHandle: id}
		managetest.OK(s.Clientset(t).Core.PersistentVolumes().Create(t.Context(), pv, metav1.CreateOptions{}))(t)

		const options = `{"yes": true, "deleteLoadBalancers": true, "deleteVolumes": true, "deleteRecord": true}`
		op := s.WaitSuccess(t, s.Start(t, verb.DestroyCluster, "stage", options).ID)
		s.wantResources("prod", "prod-api", "moved", "stranger")
		s.wantOrphans("stranger")
		if s.LogContains(t, op.ID, "stranger") {
			t.Error("down names a resource that is not of its cluster")
		}

		s.Ops.Prober.Timeouts = probe.NewTimeouts(10 * time.Second)
		s.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			wait.Sleep(ctx, 5*time.Second) // a slow link, which the setting allows for
			return s.Dial(ctx, network, addr)
		}
		s.wantOrphans("stranger")
	})
}

func faultsOf(t *testing.T, l *operationtest.Lab, check string) (all []string) {
	t.Helper()
	faults, _, err := health.Check(t.Context(), l.Ops, l.ClusterRecord(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		if strings.HasPrefix(f.Check, check) {
			all = append(all, strings.TrimSpace(f.Check+" "+f.Node))
		}
	}
	return all
}

func TestANodeThatIsCutOffFromThePrivateNetworkIsAFault(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newPrivateCluster(t, 1, 2)
		const name = "prod-worker-1"
		setLink := l.Machine(t, name).SetPrivateLinkDown
		setLink(true)
		if got := faultsOf(t, l.Lab, "link"); !slices.Equal(got, []string{"link " + name}) || !l.KubeNode(t, name).Ready {
			t.Errorf("got the faults %q", got)
		}
		op := l.Wait(t, l.Start(t, verb.Reboot, name, `{"yes": true}`).ID, time.Hour)
		if op.State != fleet.Failed || op.Cause.Code != "private-link" {
			t.Fatalf("its reboot is %s: %s", op.State, op.Error)
		}

		setLink(false)
		l.Machine(t, firstPlane).SetPrivateLinkDown(true)
		if got := faultsOf(t, l.Lab, "link"); !slices.Equal(got, []string{"link " + firstPlane}) {
			t.Errorf("with the control plane cut off, got the faults %q", got)
		}
		l.Machine(t, firstPlane).SetPrivateLinkDown(false)
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		if got := faultsOf(t, l.Lab, "link"); len(got) > 0 {
			t.Errorf("the faults %q remain", got)
		}
	})
}

func TestTheEndOfAPoolsServerTypeIsAWarning(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		for _, c := range []struct {
			serverType, location string
			want                 []string
		}{{"cpx31", "ash", nil}, {"cpx31", "fsn1", []string{"product node pool worker"}}} { // the test runs before that end
			l.set(client.WorkerGroupChange{Type: c.serverType, Locations: []string{c.location}, Count: new(0)})
			l.Manager.RefreshBills(t.Context())
			if got := faultsOf(t, l.Lab, "product"); !slices.Equal(got, c.want) {
				t.Errorf("%s in %s: got %q, want %q", c.serverType, c.location, got, c.want)
			}
		}
	})
}

func TestInstallsContinueAfterTheRateLimit(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		n := productionServers("prod")
		n.Workers, s.Budget = 4, &provider.MemoryBudget{}
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/servers/*/actions/poweron", Status: 429, Code: "rate_limit_exceeded"})
		start := time.Now()
		op := s.Wait(t, s.buy(n).Operation.ID, 10*time.Minute)
		if op.State != fleet.Succeeded || time.Since(start) < time.Second {
			t.Errorf("the order is %s after %s: %s", op.State, time.Since(start), op.Error)
		}
	})
}

func TestAReadOnlyTokenDoesNotReplaceAnAccountsToken(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		_, err := s.Manager.RotateCredentials(t.Context(), "test", "cloud", client.Credentials{Token: operationtest.ReadOnlyCloudToken})
		if account := managetest.OK(s.Store.Account(t.Context(), "cloud"))(t); err == nil || account.Token != operationtest.CloudToken {
			t.Errorf("it was accepted: %v", err)
		}
	})
}
