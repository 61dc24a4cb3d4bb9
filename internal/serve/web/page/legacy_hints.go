package page

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// commandPattern matches a talos-manager command and its optional argument.
var commandPattern = regexp.MustCompile("talos-manager (server|operation|cluster|account|config|schematic|ssh-key) ([a-z-]+)(?: ([a-zA-Z0-9][a-zA-Z0-9._-]*))?")

// parseLegacyRemedies extracts remedies from the hint of an operation that an earlier release stopped. Those releases stored
// remedies only as text; everything else stores them as data.
func parseLegacyRemedies(hint string) (all []fleet.Remedy) {
	for _, m := range commandPattern.FindAllStringSubmatch(hint, -1) {
		remedy := fleet.Remedy{Action: m[1] + " " + m[2], Target: strings.TrimRight(m[3], "."), Command: m[0]}
		if remedy.Target == strings.ToUpper(remedy.Target) && !strings.ContainsAny(remedy.Target, "0123456789") { // a placeholder such as NAME
			remedy.Target = ""
		}
		all = append(all, remedy)
	}
	return all
}
