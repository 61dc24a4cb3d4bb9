// Package resources holds the COSI resources of a simulated Talos node: the state behind talosctl get. It uses the official
// runtime's server, with the real definitions, access rights and watches. The node describes itself with a View, and Apply
// creates, updates and destroys resources to match.
//
// It runs no controllers: nothing changes unless Apply is called. Writes through the API are refused, as on a real node.
package resources

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Store is the COSI state of one boot of a node. A reboot starts with a new Store.
type Store struct {
	state state.State
	roles func(context.Context) role.Set

	mu      sync.Mutex
	applied map[resourceKey]ownedResource // resources that Apply currently maintains
	// bootFilesystemUUIDs holds the file system UUIDs that the first Apply found, by partition. Talos reads them when it locates a volume, so
	// it reports none for a volume that it formats in this boot. Source: talos controllers/block/internal/volumes/locate.go.
	bootFilesystemUUIDs map[string]string
}

type resourceKey struct {
	namespace resource.Namespace
	kind      resource.Type
	id        resource.ID
}

// New returns a store with only the namespaces and definitions. The roles function returns a caller's roles.
func New(roles func(context.Context) role.Set) (*Store, error) {
	// History sizes of Talos' own state (internal/app/machined/pkg/runtime/v1alpha2): enough for watches to resume, and little
	// memory for types that never change.
	build := inmem.NewStateWithOptions(inmem.WithHistoryMaxCapacity(1024), inmem.WithHistoryInitialCapacity(8), inmem.WithHistoryGap(4))
	s := &Store{
		state:   state.WrapCore(namespaced.NewState(func(ns resource.Namespace) state.CoreState { return build(ns) })),
		roles:   roles,
		applied: map[resourceKey]ownedResource{},
	}
	if err := registerDefinitions(context.Background(), s.state); err != nil {
		return nil, fmt.Errorf("define resources: %w", err)
	}
	return s, nil
}

// Register serves cosi.resource.State.
func (s *Store) Register(r grpc.ServiceRegistrar) {
	v1alpha1.RegisterStateServer(r, server.NewState(state.Filter(s.state, s.checkAccess)))
}

// State returns the state without access checks, for the node's own use.
func (s *Store) State() state.State { return s.state }

// checkAccess applies the rules of Talos' internal/app/resources: the type must be defined, and sensitive types need os:admin.
// Package apid has already checked which roles may call the methods.
func (s *Store) checkAccess(ctx context.Context, a state.Access) error {
	definition, err := s.findDefinition(ctx, a.ResourceType)
	if err != nil {
		return err
	}
	denied := status.Error(codes.PermissionDenied, "not authorized")
	if !a.Verb.Readonly() {
		return denied
	}
	if definition.TypedSpec().Sensitivity == meta.Sensitive && !s.roles(ctx).Includes(role.Admin) {
		return denied
	}
	_, err = safe.StateGet[*meta.Namespace](ctx, s.state,
		resource.NewMetadata(meta.NamespaceName, meta.NamespaceType, a.ResourceNamespace, resource.VersionUndefined))
	if state.IsNotFoundError(err) {
		return status.Errorf(codes.PermissionDenied, "namespace %q is not supported", a.ResourceNamespace)
	}
	return err
}

func (s *Store) findDefinition(ctx context.Context, kind resource.Type) (*meta.ResourceDefinition, error) {
	d, err := safe.StateGet[*meta.ResourceDefinition](ctx, s.state,
		resource.NewMetadata(meta.NamespaceName, meta.ResourceDefinitionType, strings.ToLower(kind), resource.VersionUndefined))
	if state.IsNotFoundError(err) || err == nil && s.talosMinor(ctx) < typeSinceMinor(d.TypedSpec().Type) {
		return nil, status.Errorf(codes.PermissionDenied, "resource type %q is not supported", kind)
	}
	return d, err
}

// typeSinceMinor returns the Talos 1.x minor that introduced a type, or 0. Of the types added since 1.6, it lists only those
// queried in maintenance mode or during an upgrade. Source: talos internal/app/machined/pkg/runtime/v1alpha2/v1alpha2_state.go.
func typeSinceMinor(kind resource.Type) int {
	switch kind {
	case block.DiscoveredVolumeType:
		return 7
	case block.DiskType:
		return 8
	case runtime.VersionType:
		return 10
	case runtime.BootedEntryType, runtime.KernelCmdlineType:
		return 11
	case runtime.BootIDType:
		return 14
	}
	return 0
}

// talosMinor returns the node's minor version, or math.MaxInt if it is unknown.
func (s *Store) talosMinor(ctx context.Context) int {
	v, err := safe.StateGet[*runtime.Version](ctx, s.state, runtime.NewVersion().Metadata())
	if err != nil { // the node is not up yet
		return math.MaxInt
	}
	var major, minor int
	if _, err := fmt.Sscanf(v.TypedSpec().Version, "v%d.%d", &major, &minor); err != nil {
		return math.MaxInt
	}
	return minor
}
