package apid

import (
	"context"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

type rolesKey struct{}

// Roles returns the caller's roles, or none if ctx does not belong to a call.
func Roles(ctx context.Context) role.Set {
	roles, ok := ctx.Value(rolesKey{}).(role.Set)
	if !ok {
		return role.Zero
	}
	return roles
}

func withRoles(ctx context.Context, roles role.Set) context.Context {
	return context.WithValue(ctx, rolesKey{}, roles)
}

// clientRoles returns the organizations of the client's certificate. An impersonator, such as a forwarding apid, gets the roles
// that it names in the metadata. In maintenance mode there are no certificates and everyone is a reader.
func (s *Server) clientRoles(ctx context.Context) role.Set {
	if s.options.Maintenance {
		return role.MakeSet(role.Reader)
	}
	p, ok := peer.FromContext(ctx)
	if !ok {
		return role.Zero
	}
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.PeerCertificates) == 0 {
		return role.Zero
	}
	roles, _ := role.Parse(info.State.PeerCertificates[0].Subject.Organization)
	if roles.Includes(role.Impersonator) {
		if named, ok := metadataRoles(ctx); ok {
			return named
		}
	}
	return roles
}

// metadataRoles returns the roles that the outer server or another node's apid put in the call's metadata.
func metadataRoles(ctx context.Context) (role.Set, bool) {
	md, _ := metadata.FromIncomingContext(ctx)
	names := md.Get(constants.APIAuthzRoleMetadataKey)
	if len(names) == 0 {
		return role.Zero, false
	}
	roles, _ := role.Parse(names)
	return roles, true
}

// forwardContext returns the context for a forwarded call. It carries the caller's roles but none of the client's metadata.
func forwardContext(ctx context.Context, pairs ...string) context.Context {
	md := metadata.Pairs(pairs...)
	md.Set(constants.APIAuthzRoleMetadataKey, Roles(ctx).Strings()...)
	return metadata.NewOutgoingContext(ctx, md)
}

// contextStream is a server stream with a replaced context.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s contextStream) Context() context.Context { return s.ctx }
