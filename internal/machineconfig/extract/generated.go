package extract

import (
	"regexp"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// A manager generates some documents from its records. In a patch, they would keep the addresses and disks of the past.

// splitFirewall replaces the differences in generated firewall documents with one setting that no patch may contain.
func splitFirewall(changed []diff.Document, ours, theirs []document) (rest []diff.Document, skipped []Setting) {
	all := slices.Concat(ours, theirs)
	kept := machineconfig.WithoutFirewall(all, func(d document) (kind, name string) { return d.kind, d.name })
	rest = slices.DeleteFunc(changed, func(d diff.Document) bool {
		return findRoot(all, d.Kind, d.Name) != nil && findRoot(kept, d.Kind, d.Name) == nil
	})
	if len(rest) == len(changed) {
		return rest, nil
	}
	return rest, []Setting{{
		kind: "NetworkRuleConfig", Text: "~ generated firewall rules", DecidedByRecord: true, IsFirewall: true,
		SkipReason: "set by the cluster's firewall. If it is disabled, the next apply opens all ports",
	}}
}

// ephemeralSelector matches the disk selector that is generated for a server's EPHEMERAL disk.
var ephemeralSelector = regexp.MustCompile(`^(?:disk\.wwid == ["']([^"']+)["']|["']/dev/disk/by-id/md-uuid-([0-9a-f:]+)["'] in disk\.symlinks)$`)

// ephemeralDisk returns the disk that a config names for its EPHEMERAL volume, as an assignment has it, or "".
func ephemeralDisk(docs []document) string {
	match := yamlnode.Get(findRoot(docs, "VolumeConfig", "EPHEMERAL"), "provisioning", "diskSelector", "match")
	if match == nil {
		return ""
	}
	switch m := ephemeralSelector.FindStringSubmatch(match.Value); {
	case m == nil:
		return ""
	case m[1] != "":
		return "wwid:" + m[1]
	default:
		return "uuid:" + m[2]
	}
}
