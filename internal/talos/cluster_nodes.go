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

// ClusterNode is a node that another one of its cluster knows of.
type ClusterNode struct {
	Hostname  string // without its domain, as Identity has it
	Addresses []netip.Addr
}

// ClusterNodes lists the nodes of the cluster that discovery has told this one of, itself included. None: discovery is off.
func (n *Node) ClusterNodes(ctx context.Context) ([]ClusterNode, error) {
	found, err := safe.StateListAll[*cluster.Member](ctx, n.c.COSI)
	if err != nil {
		return nil, n.fail("list of nodes", err)
	}
	var all []ClusterNode
	for m := range found.All() {
		hostname, _, _ := strings.Cut(m.TypedSpec().Hostname, ".") // discovery has the FQDN (controllers/cluster/local_affiliate.go)
		all = append(all, ClusterNode{hostname, slices.Clone(m.TypedSpec().Addresses)})
	}
	return all, nil
}

// Extensions are what a node's image has beside Talos.
type Extensions struct {
	Schematic     string // id at the image factory that the image was made by; "" if none did
	SchematicYAML string // as the image has it; "" of images that do not
	Names         []string
}

// Extensions reads them from the node. The image factory adds one that is called schematic, with the id for its version.
func (n *Node) Extensions(ctx context.Context) (e Extensions, err error) {
	found, err := safe.StateListAll[*runtime.ExtensionStatus](ctx, n.c.COSI)
	if err != nil {
		return e, n.fail("extensions", err)
	}
	for x := range found.All() {
		switch m := x.TypedSpec().Metadata; m.Name {
		case constants.ImageFactorySchematicExtensionName:
			e.Schematic, e.SchematicYAML = m.Version, m.ExtraInfo
		case "modules.dep": // made from the others
		default:
			e.Names = append(e.Names, m.Name)
		}
	}
	return e, nil
}
