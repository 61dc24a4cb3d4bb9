package foreign

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

var documentSeparator = regexp.MustCompile(`(?m)^---\s*?\n`)

// withoutGeneratedRules removes the firewall documents of a manager from a patch that was copied from a node.
func (im *importer) withoutGeneratedRules(at fleetfile.Position, text string) string {
	if !machineconfig.MayCopyRules(machineconfig.Patch{Text: text}) {
		return text
	}
	parts := documentSeparator.Split(text, -1)
	rest := machineconfig.WithoutFirewall(parts, func(part string) (kind, name string) {
		docs, err := im.parse(at.File, part)
		if err != nil || len(docs) != 1 {
			return "", ""
		}
		return docs[0].value("kind"), docs[0].value("name")
	})
	if len(rest) == len(parts) {
		return text
	}
	im.skip(at, "the generated firewall rules in this patch: set firewall.on of the cluster instead")
	return strings.Join(rest, "---\n")
}
