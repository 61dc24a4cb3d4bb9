package operation

import (
	"regexp"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

var legacyRestartLine = regexp.MustCompile(`^(?:(.+ did not come within .+): )?(power on|soft reset|hard reset|power cycle|SSH reboot) ordered\b(?: at \S+)?( \((one|two) of the account's)?`)

// ParseLegacyRestarts extracts the restarts from a log, oldest first. An earlier release recorded them only there. The patterns
// match that release's texts and must not follow changes to ours.
func ParseLegacyRestarts(lines []fleet.LogLine) (all []Restart) {
	for _, l := range lines {
		switch l.Text {
		case "the rescue system that runs was told to reboot", "rebooting into Talos":
			all = append(all, Restart{At: l.At, Kind: string(SSHReboot)})
		case "Talos was told to restart":
			all = append(all, Restart{At: l.At, Kind: string(TalosReboot)})
		default:
			if m := legacyRestartLine.FindStringSubmatch(l.Text); m != nil {
				all = append(all, Restart{At: l.At, Kind: m[2], Cost: map[string]int{"one": 1, "two": 2}[m[4]], Reason: m[1]})
			}
		}
	}
	return all
}
