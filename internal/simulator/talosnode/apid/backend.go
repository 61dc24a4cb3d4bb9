package apid

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/siderolabs/grpc-proxy/proxy"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// backend is the destination of a call: the node's own services or another node. When a call goes to several nodes, responses
// and errors carry the target in their metadata.
type backend struct {
	target        string
	dial          func() (*grpc.ClientConn, error)
	metadataPairs []string // added to its calls

	mu   sync.Mutex
	conn *grpc.ClientConn
}

func (b *backend) String() string { return b.target }

// GetConnection returns the backend's connection, dialing on first use. gRPC reconnects by itself afterwards.
func (b *backend) GetConnection(ctx context.Context, _ string) (context.Context, *grpc.ClientConn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil {
		conn, err := b.dial()
		if err != nil {
			return ctx, nil, err
		}
		b.conn = conn
	}
	return forwardContext(ctx, b.metadataPairs...), b.conn, nil
}

// AppendInfo adds the target to a response's metadata without decoding the response. A stream message has the metadata as field
// 1. A unary response is a list of messages (field 1), one per node, each with the metadata as field 1. Appending a field to a
// protobuf message only needs appending bytes.
func (b *backend) AppendInfo(streaming bool, resp []byte) ([]byte, error) {
	info, err := proto.Marshal(&common.Empty{Metadata: &common.Metadata{Hostname: b.target}})
	if err != nil {
		return nil, err
	}
	if streaming {
		return append(resp, info...), nil
	}
	field, kind, n := protowire.ConsumeTag(resp)
	if n < 0 || field != 1 || kind != protowire.BytesType {
		return nil, fmt.Errorf("answer of %s is no list of messages", b.target)
	}
	message, m := protowire.ConsumeBytes(resp[n:])
	if m < 0 {
		return nil, protowire.ParseError(m)
	}
	rest := resp[n+m:]
	out := protowire.AppendTag(nil, 1, protowire.BytesType)
	out = protowire.AppendBytes(out, append(append([]byte(nil), message...), info...))
	return append(out, rest...), nil
}

// BuildError turns a node's error into a response, so that one failing node does not hide the others.
func (b *backend) BuildError(streaming bool, failure error) ([]byte, error) {
	message := &common.Empty{Metadata: &common.Metadata{
		Hostname: b.target, Error: failure.Error(), Status: status.Convert(failure).Proto(),
	}}
	if streaming {
		return proto.Marshal(message)
	}
	return proto.Marshal(&common.EmptyResponse{Messages: []*common.Empty{message}})
}

func (b *backend) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil {
		b.conn.Close()
	}
}

// newLocalBackend returns a backend for the node's own services.
func (s *Server) newLocalBackend(target string) *backend {
	return &backend{target: target, dial: func() (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///machined",
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.pipe.DialContext(ctx) }),
			grpc.WithTransportCredentials(insecure.NewCredentials()), callOptions())
	}}
}

// ConnectTimeout is how long a real node tries to connect to another.
const ConnectTimeout = 20 * time.Second

// newRemoteBackend returns a backend for another node. After an outage, that node stays unreachable through this one for gRPC's
// backoff, which Talos limits to 15 s.
func (s *Server) newRemoteBackend(target string) *backend {
	return &backend{target: target, metadataPairs: []string{"proxyfrom", "apid"}, dial: func() (*grpc.ClientConn, error) {
		config, err := s.options.RemoteTLS()
		if err != nil {
			return nil, err
		}
		retry := backoff.DefaultConfig
		retry.BaseDelay, retry.MaxDelay = s.options.toRealDuration(retry.BaseDelay), s.options.toRealDuration(15*time.Second)
		// A TLS handshake is no faster in a fast world.
		connectTimeout := max(cmp.Or(s.options.ConnectTimeout, s.options.toRealDuration(ConnectTimeout)), 2*time.Second)
		return grpc.NewClient("passthrough:///"+net.JoinHostPort(target, Port),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				return s.options.Dial(ctx, "tcp", addr)
			}),
			grpc.WithTransportCredentials(credentials.NewTLS(config)),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: connectTimeout}),
			callOptions())
	}}
}

func callOptions() grpc.DialOption {
	return grpc.WithDefaultCallOptions(
		grpc.MaxCallRecvMsgSize(constants.GRPCMaxMessageSize), grpc.ForceCodecV2(proxy.Codec()))
}
