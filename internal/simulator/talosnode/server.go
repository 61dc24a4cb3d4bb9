package talosnode

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/xid"
	"github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
)

// machineServer implements the API methods that change a node or report on its life cycle. Read-only hardware queries are in package host.
type machineServer struct {
	*host.Host
	cluster.UnimplementedClusterServiceServer
	node *node

	applyMu     sync.Mutex
	bootstrapMu sync.Mutex
	installMu   sync.Mutex
}

func (ms *machineServer) registerServices(r grpc.ServiceRegistrar) {
	machine.RegisterMachineServiceServer(r, ms)
	machine.RegisterLifecycleServiceServer(r, &lifecycleServer{server: ms})
	cluster.RegisterClusterServiceServer(r, ms)
	ms.Host.Register(r)
	ms.node.store.Register(r)
}

// Events implements machine.MachineServiceServer. The first message is always an empty greeting.
func (ms *machineServer) Events(in *machine.EventsRequest, out grpc.ServerStreamingServer[machine.Event]) error {
	n := ms.node
	if err := out.Send(newEvent(nil, in.GetWithActorId())); err != nil {
		return err
	}

	var id xid.ID
	if in.GetTailId() != "" {
		var err error
		if id, err = xid.FromString(in.GetTailId()); err != nil {
			return fmt.Errorf("error parsing tail_id: %w", err)
		}
	}

	pos := n.events.startPosition(int(in.GetTailEvents()), n.world.RealDuration(time.Duration(in.GetTailSeconds())*time.Second), id)
	for {
		list, next, more := n.events.readFrom(pos)
		for _, e := range list {
			if in.GetWithActorId() != "" && e.GetActorId() != in.GetWithActorId() {
				continue
			}
			if err := out.Send(e); err != nil {
				return err
			}
		}
		pos = next
		select {
		case <-more:
		case <-out.Context().Done():
			return out.Context().Err()
		case <-n.api.down:
			return status.Error(codes.Unknown, "EOF")
		}
	}
}

// startAsActor runs a sequence in the background under a new actor ID, which it returns.
func (ms *machineServer) startAsActor(run func(context.Context)) string {
	id := uuid.NewString()
	ms.node.spawn(func() { run(context.WithValue(ms.node.ctx, actorKey{}, id)) })
	return id
}

func (ms *machineServer) Reboot(_ context.Context, in *machine.RebootRequest) (*machine.RebootResponse, error) {
	id := ms.startAsActor(func(ctx context.Context) { ms.node.sequencer.reboot(ctx, in.GetMode(), false) })
	return &machine.RebootResponse{Messages: []*machine.Reboot{{ActorId: id}}}, nil
}

func (ms *machineServer) Shutdown(_ context.Context, in *machine.ShutdownRequest) (*machine.ShutdownResponse, error) {
	id := ms.startAsActor(func(ctx context.Context) { ms.node.sequencer.shutdown(ctx, in.GetForce()) })
	return &machine.ShutdownResponse{Messages: []*machine.Shutdown{{ActorId: id}}}, nil
}

func (ms *machineServer) ServiceList(context.Context, *emptypb.Empty) (*machine.ServiceListResponse, error) {
	return &machine.ServiceListResponse{Messages: []*machine.ServiceList{{Services: ms.node.services.listProtos()}}}, nil
}

func (ms *machineServer) ServiceStart(_ context.Context, in *machine.ServiceStartRequest) (*machine.ServiceStartResponse, error) {
	s, err := ms.findControllableService(in.GetId(), "start")
	if err != nil {
		return nil, err
	}
	ms.node.services.start(s.serviceDef)
	return &machine.ServiceStartResponse{Messages: []*machine.ServiceStart{{Resp: fmt.Sprintf("Service %q started", in.GetId())}}}, nil
}

func (ms *machineServer) ServiceStop(ctx context.Context, in *machine.ServiceStopRequest) (*machine.ServiceStopResponse, error) {
	if _, err := ms.findControllableService(in.GetId(), "stop"); err != nil {
		return nil, err
	}
	ms.node.services.stop(ctx, in.GetId())
	return &machine.ServiceStopResponse{Messages: []*machine.ServiceStop{{Resp: fmt.Sprintf("Service %q stopped", in.GetId())}}}, nil
}

func (ms *machineServer) ServiceRestart(ctx context.Context, in *machine.ServiceRestartRequest) (*machine.ServiceRestartResponse, error) {
	s, err := ms.findControllableService(in.GetId(), "restart")
	if err != nil {
		return nil, err
	}
	ms.node.services.stop(ctx, in.GetId())
	ms.node.services.start(s.serviceDef)
	return &machine.ServiceRestartResponse{Messages: []*machine.ServiceRestart{{Resp: fmt.Sprintf("Service %q restarted", in.GetId())}}}, nil
}

func (ms *machineServer) findControllableService(id, verb string) (service, error) {
	s, ok := ms.node.services.snapshot(id)
	switch {
	case !ok:
		return s, fmt.Errorf("service %q not defined", id)
	case !s.controllable:
		return s, fmt.Errorf("service %q doesn't support %s operation via API", id, verb)
	}
	return s, nil
}

func (ms *machineServer) MetaWrite(_ context.Context, in *machine.MetaWriteRequest) (*machine.MetaWriteResponse, error) {
	if in.GetKey() > 255 {
		return nil, status.Error(codes.InvalidArgument, "key must be a uint8")
	}
	value := string(in.GetValue())
	if err := ms.node.setMeta(uint8(in.GetKey()), &value); err != nil {
		return nil, status.Error(codes.ResourceExhausted, "meta write failed")
	}
	ms.node.schedulePublish()
	return &machine.MetaWriteResponse{Messages: []*machine.MetaWrite{{}}}, nil
}

func (ms *machineServer) MetaDelete(_ context.Context, in *machine.MetaDeleteRequest) (*machine.MetaDeleteResponse, error) {
	if in.GetKey() > 255 {
		return nil, status.Error(codes.InvalidArgument, "key must be a uint8")
	}
	ms.node.mu.Lock()
	_, known := ms.node.meta[uint8(in.GetKey())]
	ms.node.mu.Unlock()
	if !known {
		return nil, status.Error(codes.NotFound, "meta key not found")
	}
	if err := ms.node.setMeta(uint8(in.GetKey()), nil); err != nil {
		return nil, err
	}
	ms.node.schedulePublish()
	return &machine.MetaDeleteResponse{Messages: []*machine.MetaDelete{{}}}, nil
}
