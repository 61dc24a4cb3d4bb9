package records

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// DescribeLayer returns a layer's name for use in a sentence.
func DescribeLayer(l patches.LayerRef) string {
	if l.Scope == fleet.ScopeRole {
		return strings.ToLower(page.RoleTitle(l.Role)) + "s of " + l.Owner
	}
	return string(l.Scope) + " " + l.Owner
}
