package cloud_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	needsPrivateIP = "machine: {certSANs: ['${private_ip}']}"
	needs60GB      = "{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {minSize: 60GB, maxSize: 70GB}}"
	poolDocument   = "{kind: WorkerGroup, name: prod/web, account: cloud, type: cax11, locations: [fsn1], count: 1}"
)

// assignControlPlane gives the cluster "prod" a control plane that is not installed, so that it may get workers.
func assignControlPlane(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	managetest.OK(l.Manager.AddServer(t.Context(), "test", client.NewServer{Name: "cp", Address: "192.0.2.1"}))(t)
	change := client.AssignmentChange{Cluster: new("prod"), Role: new(client.ControlPlane), PrivateIP: new("10.0.1.99")}
	managetest.OK(l.Manager.Assign(t.Context(), "test", "cp", change))(t)
}

// joinNetwork puts the cluster into a new network 10.0.0.0/8 with one subnet.
func (s *shop) joinNetwork(subnet string) {
	_, whole, _ := net.ParseCIDR("10.0.0.0/8")
	_, part, _ := net.ParseCIDR(subnet)
	_, _, err := s.api.Network.Create(s.t.Context(), hcloud.NetworkCreateOpts{
		Name: "lan", IPRange: whole, Subnets: []hcloud.NetworkSubnet{{Type: "cloud", IPRange: part, NetworkZone: "eu-central"}},
	})
	s.check(err)
	managetest.OK(s.Manager.UpdateCluster(s.t.Context(), "test", "prod", client.ClusterChange{CloudNetwork: new("lan")}))(s.t)
}

func (s *shop) refusalsOf(documents ...string) (text string) {
	files := client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: strings.Join(documents, "\n---\n")}}}
	for _, refusal := range managetest.OK(s.Files.Plan(s.t.Context(), files))(s.t).Refusals {
		text += refusal.Message
	}
	return text
}

func TestNoPathBuysAServerThatCannotJoin(t *testing.T) {
	for want, spoil := range map[string]func(*testing.T, *shop){
		"${private_ip} has no value":  func(t *testing.T, s *shop) { s.SetPatch(t, "p", needsPrivateIP) },
		"EPHEMERAL cannot be created": func(t *testing.T, s *shop) { s.SetPatch(t, "p", needs60GB) },
		"pod or service subnets":      func(_ *testing.T, s *shop) { s.joinNetwork("10.100.1.0/24") },
		"no files for arm64": func(t *testing.T, s *shop) {
			e := managetest.AddExtension(t, s.Manager, "hello", "1.0.0", func(dir string) { s.check(os.RemoveAll(filepath.Join(dir, "rootfs-arm64"))) })
			s.check(s.Store.SetExtension(t.Context(), fleet.ScopeCluster, s.ClusterRecord(t).ID, e.Digest))
		},
		"a Talos v1.13.9 image": func(_ *testing.T, s *shop) {
			s.Ops.Images = map[fleet.Architecture]string{fleet.ARM64: s.Sim.FactoryURL() + "/v1.13.9/metal-arm64.raw.zst"}
		},
		"create a schematic": func(_ *testing.T, s *shop) { s.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = 1000 }) },
		"look up image": func(_ *testing.T, s *shop) {
			s.Sim.Factory.SetFaults(func(f *factory.Faults) { f.ImageMissing = 1000 })
		},
		"has no control plane": func(t *testing.T, s *shop) {
			managetest.OK(s.Manager.Assign(t.Context(), "test", "cp", client.AssignmentChange{Cluster: new("")}))(t)
		},
	} {
		t.Run(want, func(t *testing.T) {
			inShop(t, func(t *testing.T, s *shop) {
				n := client.NewServers{Type: "cax11", Workers: 1, Locations: []string{"fsn1"}}
				s.Sim.Cloud.SetStock(n.Type, hetzner.SoldOut)
				earlier := s.buy(n).Operation
				s.WantFailure(t, earlier.ID, "sold out", "")
				s.Sim.Cloud.SetStock(n.Type, hetzner.InStock)
				spoil(t, s)

				_, err := s.Cloud.Quote(t.Context(), n)
				operationtest.WantError(t, "quote", err, want, "")
				pool := client.WorkerGroupChange{Type: n.Type, Locations: n.Locations, Count: new(1)}
				_, err = s.Pools.Preview(t.Context(), "prod", "", pool)
				operationtest.WantError(t, "pool", err, want, "")
				if got := s.refusalsOf(poolDocument); !strings.Contains(got, want) {
					t.Errorf("files: %q", got)
				}
				s.Retry(t, earlier.ID)
				s.WantFailure(t, earlier.ID, want, "")
				s.wantOrders("prod-worker-1 wanted")
			})
		})
	}
}

func TestAPoolInFilesIsCheckedAgainstTheirRecords(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		cluster := "{kind: Cluster, name: prod, endpoint: 'https://192.0.2.1:6443', patches: [{name: p, patch: '" + needs60GB + "'}]}"
		if got := s.refusalsOf(cluster, poolDocument); !strings.Contains(got, "EPHEMERAL cannot be created") {
			t.Errorf("with a new patch: %q", got)
		}
		managetest.OK(s.Manager.Assign(t.Context(), "test", "cp", client.AssignmentChange{Cluster: new("")}))(t)
		if got := s.refusalsOf("{kind: Server, name: cp, cluster: prod, role: controlplane}", poolDocument); got != "" {
			t.Errorf("with a new control plane: %q", got)
		}
	})
}

func TestAServerInACloudNetworkMayUseItsPrivateAddress(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.joinNetwork("10.0.1.0/24")
		s.SetPatch(t, "p", needsPrivateIP)
		s.WaitSuccess(t, s.buy(workersIn(1, "fsn1")).Operation.ID)
	})
}

func TestTheInstallOfAnOrderChecksRecordsThatChangedAfterThePurchase(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.InstallSteps = nil
		s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
			s.SetPatch(t, "closed", "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}")
			return send()
		})
		s.StartEngine(t, workflow.Options{})
		n := client.NewServers{NewCluster: &client.NewCluster{Name: "prod"}, ControlPlanes: 1, Type: "cpx22", Locations: []string{"fsn1"}}
		s.Wait(t, s.buy(n).Operation.ID, time.Minute)
		s.WantFailure(t, s.orders()[0].InstallID, "close port 50000", "")
	})
}

func TestAPoolThatCannotGrowSaysWhyAndContinuesAfterTheFix(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		l.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut)
		l.set(groupOf(1))
		l.settle("0 of 1, sold out")
		g := managetest.OK(l.Store.WorkerGroups(t.Context(), ""))(t)[0]
		g.Count++ // as if it had lost a member
		l.must(nil, l.Store.Edit(t.Context(), "grow", nil, func(e *store.Edit) error { return e.UpdateWorkerGroup(t.Context(), g) }))
		l.SetPatch(t, "p", needsPrivateIP)
		l.Sim.Cloud.SetStock("cpx32", hetzner.InStock)
		l.pass(16 * time.Minute)
		if got := l.group(); !got.NeedsPerson || !strings.Contains(got.Summary, "has no value") {
			t.Errorf("the pool: %+v", got)
		}
		l.wantLedger("")
		l.SetPatch(t, "p", managetest.SysctlPatch("vm.swappiness", "1"))
		l.settle("2 of 2")
	})
}

func TestNoWorkerIsBoughtForControlPlanesThatHetznerHasDeleted(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		s.WaitSuccess(t, s.buy(controlPlanes(1)).Operation.ID)
		s.Sim.Cloud.DeleteServer(s.Machine(t, "prod-control-plane-1"))

		_, err := s.Cloud.Quote(t.Context(), workersIn(1, "fsn1"))
		managetest.AssertRefused(t, "the quote", err, fleet.Refused, "no longer exist at Hetzner", "down prod")
	})
}

func TestFilesApplyAfterAPoolMemberWasReplaced(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		if text := s.refusalsOf(poolDocument, "{kind: Server, name: prod-web-6, cluster: prod}"); text != "" {
			t.Errorf("the document of a replaced member is refused: %s", text)
		}
		if s.refusalsOf(poolDocument, "{kind: Server, name: prod-db-6, cluster: prod}") == "" {
			t.Error("the document of an unknown server outside the pool is accepted")
		}
	})
}
