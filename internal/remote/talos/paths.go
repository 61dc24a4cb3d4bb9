package talos

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"

	"github.com/talos-manager/talos-manager/client"
)

// Links returns the node's links. With peers, it also returns those of KubeSpan: one for each other node.
func (n *Node) Links(ctx context.Context, withPeers bool) ([]client.NodeLink, []client.NodePeer, error) {
	var details client.NodeInside
	read := n.readLinks
	if withPeers {
		read = n.readNetworkDetails
	}
	err := read(ctx, &details)
	return details.Links, details.Peers, err
}

// CallThrough has a control plane pass a call with a short answer on to another node. Talos reuses a connection that it has.
func (n *Node) CallThrough(ctx context.Context, other netip.Addr) error {
	_, err := n.c.Version(talosclient.WithNode(ctx, other.String()))
	return n.wrapError("call to "+other.String(), err)
}

// CallThroughLarge has a control plane pass CallLarge on to another node.
func (n *Node) CallThroughLarge(ctx context.Context, other netip.Addr) error {
	return n.CallLarge(talosclient.WithNode(ctx, other.String()))
}

// CallLarge asks for an answer that fills many packets, and holds no secret: the list of Talos' resource types.
func (n *Node) CallLarge(ctx context.Context) error {
	_, err := safe.StateListAll[*meta.ResourceDefinition](ctx, n.c.COSI)
	return n.wrapError("large call", err)
}

// timeoutText matches timeouts. Those of a forwarded call arrive only as text.
var timeoutText = regexp.MustCompile(`(?i)deadline ?exceeded|i/o timeout|timed out|RST_STREAM with error code: CANCEL`)

// FailureText returns why a call has failed, without the name of the call. It returns "" for nil and for a timeout.
func FailureText(err error) string {
	call, ok := errors.AsType[*callError](err)
	if !ok || timeoutText.MatchString(call.Unwrap().Error()) {
		return ""
	}
	return ErrorText(call.Unwrap())
}

// IsHandshakeTimeout reports whether a TCP connection was made and TLS then got no answer. gRPC says so only in words.
func IsHandshakeTimeout(err error) bool {
	return err != nil && strings.Contains(err.Error(), "authentication handshake failed: context deadline exceeded")
}
