package kube_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAnAPIServerWithoutEtcdIsLeftForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSimulatedLab(t)
		listener, err := l.world.Net.Listen("10.0.0.2:6443")
		if err != nil {
			t.Fatal(err)
		}
		conf := world.APIServer{Node: "cp-2", Version: "v1.36.3", TLS: l.ca.ServerTLS(), HasQuorum: func() bool { return true }}
		l.world.Go(func(ctx context.Context) { l.sim.ServeAPI(ctx, "prod", listener, conf) })
		config := kubetest.Kubeconfig(l.url, l.ca, l.ca, "admin", "system:masters")
		c, err := kube.Open(config, l.dial, callTimeout, "10.0.0.1:6443", "10.0.0.2:6443")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Nodes(t.Context()); err != nil {
			t.Fatal(err)
		}

		l.noQuorum.Store(true)
		if _, err := c.Nodes(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
