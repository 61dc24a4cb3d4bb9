package talos

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"
)

// destructiveMethods are the calls that delete, write or stop something. Addresses move between machines and all nodes of a
// cluster accept the same credentials, so the node's identity is checked right before each of them.
var destructiveMethods = []string{
	machine.MachineService_ApplyConfiguration_FullMethodName,
	machine.MachineService_Bootstrap_FullMethodName,
	machine.MachineService_EtcdRecover_FullMethodName,
	machine.MachineService_MetaWrite_FullMethodName,
	machine.MachineService_Reboot_FullMethodName,
	machine.MachineService_Reset_FullMethodName,
	machine.MachineService_Rollback_FullMethodName,
	machine.MachineService_ServiceRestart_FullMethodName,
	machine.MachineService_ServiceStart_FullMethodName,
	machine.MachineService_ServiceStop_FullMethodName,
	machine.MachineService_Shutdown_FullMethodName,
	machine.MachineService_Upgrade_FullMethodName,
	machine.LifecycleService_Upgrade_FullMethodName,
}

// verifyError is the error of a call that was not made because verification failed. Node.wrapError returns its cause unchanged.
type verifyError struct{ error }

func (n *Node) verifyIfDestructive(ctx context.Context, method string) error {
	if n.Verify == nil || !slices.Contains(destructiveMethods, method) {
		return nil
	}
	identity, err := n.Identity(ctx)
	if err == nil {
		err = n.Verify(ctx, identity)
	}
	if err != nil {
		return verifyError{err}
	}
	return nil
}

// verifyOption installs verifyIfDestructive as an interceptor of every call.
func (n *Node) verifyOption() client.OptionFunc {
	unary := func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption) error {
		if err := n.verifyIfDestructive(ctx, method); err != nil {
			return err
		}
		return call(ctx, method, in, out, conn, options...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, call grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		if err := n.verifyIfDestructive(ctx, method); err != nil {
			return nil, err
		}
		return call(ctx, desc, conn, method, options...)
	}
	return client.WithGRPCDialOptions(grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream))
}
