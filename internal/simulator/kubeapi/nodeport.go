package kubeapi

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

const firstNodePort = 30000

// allocateNodePorts completes Services of type LoadBalancer. The real API server does so within the request.
func (c *cluster) allocateNodePorts() {
	lacksNodePort := func(p corev1.ServicePort) bool { return p.NodePort == 0 }
	for _, s := range listTyped[*corev1.Service](c, services, "") {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer || !slices.ContainsFunc(s.Spec.Ports, lacksNodePort) {
			continue
		}
		taken := c.servicesByNodePort()
		updateTyped(c, services, s, func(s *corev1.Service) {
			for port := int32(firstNodePort); slices.ContainsFunc(s.Spec.Ports, lacksNodePort); port++ {
				if taken[port] == nil {
					s.Spec.Ports[slices.IndexFunc(s.Spec.Ports, lacksNodePort)].NodePort = port
				}
			}
		})
	}
}

func (c *cluster) servicesByNodePort() map[int32]*corev1.Service {
	all := map[int32]*corev1.Service{}
	for _, s := range listTyped[*corev1.Service](c, services, "") {
		for _, p := range s.Spec.Ports {
			if p.NodePort != 0 {
				all[p.NodePort] = s
			}
		}
	}
	return all
}

// nodePorts stands in for a node's kube-proxy. Its rules outlive a restart of the kubelet, but not one of the machine.
type nodePorts struct {
	mu      sync.Mutex
	cluster *cluster
	open    map[int32]*http.Server // nil once the machine is down
}

// nodePortsOf returns the ports of a kubelet's boot. If the end of the boot is unknown, they close when ctx ends.
func (k *Kubernetes) nodePortsOf(ctx context.Context, kl *kubelet) *nodePorts {
	stored, exists := k.nodePorts.LoadOrStore(kl.bootID, &nodePorts{open: map[int32]*http.Server{}})
	p, down := stored.(*nodePorts), kl.conf.Down
	if exists {
		return p
	}
	if down == nil {
		down = ctx.Done()
	}
	k.world.Go(func(ctx context.Context) {
		select {
		case <-down:
		case <-ctx.Done():
		}
		k.nodePorts.Delete(kl.bootID)
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, server := range p.open {
			server.Close()
		}
		p.open = nil
	})
	return p
}

// serve listens on exactly the wanted ports.
func (p *nodePorts) serve(kl *kubelet, wanted map[int32]*corev1.Service) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for port, server := range p.open {
		if wanted[port] == nil || p.cluster != kl.cluster {
			server.Close()
			delete(p.open, port)
		}
	}
	p.cluster = kl.cluster
	if p.open == nil || len(kl.conf.HostAddresses) == 0 {
		return
	}
	for port := range wanted {
		if p.open[port] != nil {
			continue
		}
		l, err := kl.world.Net.Listen(netip.AddrPortFrom(kl.conf.HostAddresses[0], uint16(port)).String())
		if err != nil {
			continue // the previous boot still has it
		}
		p.open[port] = &http.Server{Handler: kl.nodePortHandler(port)}
		go p.open[port].Serve(l) //nolint:errcheck // ends with Close
	}
}

// nodePortHandler responds with the name of a ready pod of the port's Service, as that pod would. The pods take turns.
// One that Kubernetes still considers ready, but whose node is down, gets status 502 in place of a timeout.
func (c *cluster) nodePortHandler(port int32) http.HandlerFunc {
	var turn atomic.Uint64
	return func(w http.ResponseWriter, _ *http.Request) {
		var ready []discoveryv1.Endpoint
		if s := c.servicesByNodePort()[port]; s != nil && len(s.Spec.Selector) > 0 {
			isUnready := func(e discoveryv1.Endpoint) bool { return !*e.Conditions.Ready }
			ready = slices.DeleteFunc(c.buildEndpointSlice(s).Endpoints, isUnready)
		}
		if len(ready) == 0 {
			panic(http.ErrAbortHandler) // kube-proxy rejects the connection
		}
		e := ready[turn.Add(1)%uint64(len(ready))]
		if !c.runsPods(*e.NodeName) {
			w.WriteHeader(http.StatusBadGateway)
		}
		io.WriteString(w, e.TargetRef.Name)
	}
}
