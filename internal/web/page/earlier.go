package page

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ourCommand matches one of our commands in a text, with what it is about.
var ourCommand = regexp.MustCompile("talos-manager (server|operation|cluster|account|config|schematic|ssh-key) ([a-z-]+)(?: ([a-zA-Z0-9][a-zA-Z0-9._-]*))?")

// waysOfEarlierRelease reads ways on out of the hint of an operation that an earlier release has stopped: it stored them in this text
// only. Everything else carries its ways as data.
func waysOfEarlierRelease(hint string) (all []fleet.Remedy) {
	for _, m := range ourCommand.FindAllStringSubmatch(hint, -1) {
		w := fleet.Remedy{Action: m[1] + " " + m[2], Target: strings.TrimRight(m[3], "."), Command: m[0]}
		if w.Target == strings.ToUpper(w.Target) && !strings.ContainsAny(w.Target, "0123456789") { // NAME
			w.Target = ""
		}
		all = append(all, w)
	}
	return all
}
