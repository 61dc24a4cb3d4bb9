package apid

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/siderolabs/grpc-proxy/proxy"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

// pipeSize is the buffer size of an inner connection. It is small, because a world has hundreds of them.
const pipeSize = 32 << 10

// Server is an API server. Serve may be called only once.
type Server struct {
	options Options
	outer   *grpc.Server // faces the clients
	inner   *grpc.Server // the node's services, behind pipe
	pipe    *bufconn.Listener
	self    *backend

	mu       sync.Mutex
	backends map[string]*backend
	// The PKI with which the backends were made.
	certificate *tls.Certificate
	roots       *x509.CertPool
}

func New(o Options) *Server {
	s := &Server{options: o, pipe: bufconn.Listen(pipeSize), backends: map[string]*backend{}}
	s.self = s.newLocalBackend("machined")
	s.inner = newInnerServer(o)
	s.outer = grpc.NewServer(
		grpc.Creds(credentials.NewTLS(s.tlsConfig())),
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.ForceServerCodecV2(proxy.Codec()),
		grpc.ChainStreamInterceptor(s.delay, s.injectRoles),
		grpc.UnknownServiceHandler(proxy.TransparentHandler(s.route, proxy.WithStreamedDetector(isStreaming))),
	)
	return s
}

// Serve accepts connections until Stop and then returns nil. It closes l.
func (s *Server) Serve(l net.Listener) error {
	done := make(chan error, 1)
	go func() { done <- s.inner.Serve(s.pipe) }()
	err := s.outer.Serve(l)
	s.inner.Stop()
	<-done
	if errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Stop closes the listener at once, waits up to grace (real time) for calls to finish, and then aborts them. A real node allows
// 10 s; 0 is a power cut. It returns when everything has stopped.
func (s *Server) Stop(grace time.Duration) {
	if grace > 0 {
		timer := time.AfterFunc(grace, s.outer.Stop)
		s.outer.GracefulStop()
		timer.Stop()
	} else {
		s.outer.Stop() // avoid a timer that is due at once, which crashes the race detector in a synctest bubble
	}
	s.inner.Stop()
	s.self.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.backends {
		b.close()
	}
}

// tlsConfig returns a config that fetches the certificate and the CAs for every handshake.
func (s *Server) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			certificate, err := s.options.Certificate()
			if err != nil {
				return nil, err
			}
			c := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, Certificates: []tls.Certificate{*certificate}}
			if !s.options.Maintenance {
				c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, s.options.ClientCAs()
			}
			return c, nil
		},
	}
}

// delay is an interceptor that holds calls back on a slow node.
func (s *Server) delay(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if s.options.Delay != nil {
		if d := s.options.Delay(); d > 0 {
			select {
			case <-time.After(d):
			case <-ss.Context().Done():
				return ss.Context().Err()
			}
		}
	}
	return handle(srv, ss)
}

// injectRoles is an interceptor that adds the caller's roles to the context.
func (s *Server) injectRoles(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	return handle(srv, contextStream{ss, withRoles(ss.Context(), s.clientRoles(ss.Context()))})
}

// newInnerServer returns the server for the node's own services. It trusts the roles in the metadata, because only the outer
// server can reach it.
func newInnerServer(o Options) *grpc.Server {
	a := newAuthorizer(o.Maintenance, o.LegacyMaintenance)
	authorize := func(ctx context.Context, method string) (context.Context, error) {
		roles, _ := metadataRoles(ctx)
		ctx = withRoles(ctx, roles)
		return ctx, a.check(ctx, method)
	}
	s := grpc.NewServer(
		grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (_ any, err error) {
			defer recoverPanic(&err)
			ctx, err = authorize(ctx, info.FullMethod)
			if err != nil {
				return nil, err
			}
			return handle(ctx, req)
		}),
		grpc.StreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
			defer recoverPanic(&err)
			ctx, err := authorize(ss.Context(), info.FullMethod)
			if err != nil {
				return err
			}
			return handle(srv, contextStream{ss, ctx})
		}),
	)
	o.Register(s)

	return s
}

// recoverPanic turns a handler's panic into Internal with the panic's text, as a real node does.
func recoverPanic(err *error) {
	if p := recover(); p != nil {
		*err = status.Error(codes.Internal, fmt.Sprint(p))
	}
}
