package apid

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/siderolabs/grpc-proxy/proxy"
	"github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/inspect"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/api/storage"
	"github.com/siderolabs/talos/pkg/machinery/api/time"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// oneToManyServices returns the services whose responses carry metadata, so that many nodes can share one response.
func oneToManyServices() []grpc.ServiceDesc {
	return []grpc.ServiceDesc{
		machine.MachineService_ServiceDesc, cluster.ClusterService_ServiceDesc, inspect.InspectService_ServiceDesc,
		storage.StorageService_ServiceDesc, time.TimeService_ServiceDesc,
	}
}

// route selects the backends for a call, using Talos' metadata keys. "nodes" addresses many nodes and embeds errors in the
// responses, "node" addresses one and returns plain errors, and "proxyfrom" means that another apid has already routed the call.
func (s *Server) route(ctx context.Context, method string) (proxy.Mode, []proxy.Backend, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	nodes, node := md.Get("nodes"), md.Get("node")
	if s.options.Maintenance || len(md.Get("proxyfrom")) > 0 {
		return proxy.One2One, []proxy.Backend{s.self}, nil
	}
	if len(node) > 1 {
		return proxy.One2One, nil, status.Error(codes.InvalidArgument, "node metadata must be single-valued")
	}
	if !s.options.CanForward && targetsOnlySelf(s.options, nodes) && targetsOnlySelf(s.options, node) {
		nodes, node = nil, nil
	}
	switch {
	case len(nodes) > 0:
		return s.routeToMany(method, nodes)
	case len(node) == 1:
		return s.routeToOne(node[0])
	}
	return proxy.One2One, []proxy.Backend{s.self}, nil
}

// targetsOnlySelf reports whether targets is empty or names only this node.
func targetsOnlySelf(o Options, targets []string) bool {
	return len(targets) == 0 || len(targets) == 1 && o.isLocalTarget(targets[0])
}

func (s *Server) routeToOne(target string) (proxy.Mode, []proxy.Backend, error) {
	b, err := s.backendFor(target)
	if err != nil {
		return proxy.One2One, nil, err
	}
	return proxy.One2One, []proxy.Backend{b}, nil
}

func (s *Server) routeToMany(method string, targets []string) (proxy.Mode, []proxy.Backend, error) {
	known := func(d grpc.ServiceDesc) bool { return strings.HasPrefix(method, "/"+d.ServiceName+"/") }
	if !slices.ContainsFunc(oneToManyServices(), known) {
		return proxy.One2One, nil, status.Errorf(codes.InvalidArgument,
			"one-2-many proxying is not supported for method %s", method)
	}
	all := make([]proxy.Backend, 0, len(targets))
	for _, target := range targets {
		b, err := s.backendFor(target)
		if err != nil {
			return proxy.One2Many, nil, err
		}
		all = append(all, b)
	}
	return proxy.One2Many, all, nil
}

// backendFor returns the backend for a target, creating it on first use.
func (s *Server) backendFor(target string) (proxy.Backend, error) {
	if !s.options.CanForward {
		return nil, status.Error(codes.PermissionDenied, "no request forwarding")
	}
	if _, _, err := net.SplitHostPort(target); target == "" || err == nil {
		return nil, status.Error(codes.Internal, fmt.Sprintf("invalid target %q", target))
	}
	if err := s.flushIfPKIChanged(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b, ok := s.backends[target]
	if ok {
		return b, nil
	}
	if s.options.isLocalTarget(target) {
		b = s.newLocalBackend(target)
	} else {
		b = s.newRemoteBackend(target)
	}
	s.backends[target] = b
	return b, nil
}

// flushIfPKIChanged drops the connections to other nodes, as Talos does when its certificate or its CAs change.
func (s *Server) flushIfPKIChanged() error {
	certificate, err := s.options.Certificate()
	if err != nil {
		return err
	}
	roots := s.options.ClientCAs()

	s.mu.Lock()
	defer s.mu.Unlock()
	if certificate == s.certificate && roots.Equal(s.roots) {
		return nil
	}
	s.certificate, s.roots = certificate, roots
	for target, b := range s.backends {
		if !s.options.isLocalTarget(target) {
			b.close()
			delete(s.backends, target)
		}
	}
	return nil
}

// isStreaming reports whether a method returns a stream.
func isStreaming(method string) bool {
	for _, d := range oneToManyServices() {
		name, ok := strings.CutPrefix(method, "/"+d.ServiceName+"/")
		if ok {
			return slices.ContainsFunc(d.Streams, func(s grpc.StreamDesc) bool { return s.StreamName == name })
		}
	}
	return false
}
