package talos

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/state"
	configapi "github.com/siderolabs/talos/pkg/machinery/api/resource/config"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/protobuf/proto"

	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// getConfig reads the active or the persistent machine config. It bypasses the resource's own decoder, which has no cache.
func (n *Node) getConfig(ctx context.Context, id resource.ID) (talosconfig.Provider, error) {
	pointer := resource.NewMetadata(config.NamespaceName, config.MachineConfigType, id, resource.VersionUndefined)
	r, err := n.c.COSI.Get(ctx, pointer, state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return nil, err
	}
	raw, ok := r.(*protobuf.Resource)
	if !ok {
		return nil, fmt.Errorf("unexpected resource of type %T", r)
	}
	message, err := raw.Marshal()
	if err != nil {
		return nil, err
	}
	var spec configapi.MachineConfigSpec
	if err := proto.Unmarshal(message.GetSpec().GetProtoSpec(), &spec); err != nil {
		return nil, err
	}
	return parse.Config(spec.GetYamlMarshalled())
}
