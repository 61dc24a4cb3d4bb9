package talos

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// ClusterNode is a node that cluster discovery has found.
type ClusterNode struct {
	Hostname  string // without its domain, as in Identity
	Addresses []netip.Addr
}

// ClusterNodes lists the nodes that this node has discovered, including itself. The list is empty if discovery is off.
func (n *Node) ClusterNodes(ctx context.Context) ([]ClusterNode, error) {
	found, err := safe.StateListAll[*cluster.Member](ctx, n.c.COSI)
	if err != nil {
		return nil, n.wrapError("list of nodes", err)
	}
	var all []ClusterNode
	for m := range found.All() {
		hostname, _, _ := strings.Cut(m.TypedSpec().Hostname, ".") // discovery has the FQDN (controllers/cluster/local_affiliate.go)
		all = append(all, ClusterNode{hostname, slices.Clone(m.TypedSpec().Addresses)})
	}
	return all, nil
}

// Extensions describes the system extensions in a node's image.
type Extensions struct {
	Schematic     string // image factory ID; "" if the image is from elsewhere
	SchematicYAML string // "" if the image does not include it
	Names         []string
}

// Extensions reads the node's extensions. The image factory adds one named "schematic", whose version is the schematic ID.
func (n *Node) Extensions(ctx context.Context) (e Extensions, err error) {
	found, err := safe.StateListAll[*runtime.ExtensionStatus](ctx, n.c.COSI)
	if err != nil {
		return e, n.wrapError("extensions", err)
	}
	for x := range found.All() {
		switch m := x.TypedSpec().Metadata; m.Name {
		case constants.ImageFactorySchematicExtensionName:
			e.Schematic, e.SchematicYAML = m.Version, m.ExtraInfo
		case "modules.dep": // generated from the others
		default:
			e.Names = append(e.Names, m.Name)
		}
	}
	return e, nil
}
