// Package rescue works inside a server's rescue system over SSH: it reads the machine's facts, writes the image to a disk, and
// writes the META values for the first boot. Everything that it runs there is an embedded script in scripts/, which operators
// can read. It refuses to act on a machine that is not certainly a rescue system, never identifies a disk by its /dev name
// alone, and leaves waiting to its caller.
package rescue

import (
	"context"
	"embed"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Scripts holds the scripts that run in the rescue system.
//
//go:embed scripts/*.sh
var Scripts embed.FS

// workDir holds our files in a rescue system. It is in memory and gone after the next boot.
const workDir = "/run/talos-manager"

// Facts reads the machine's facts in one round trip. The error is fleet.Refused if the peer is not a rescue system.
func (s *Session) Facts(ctx context.Context) (fleet.Facts, error) {
	before := time.Now()
	out, err := s.runScript(ctx, "facts.sh", Tools...)
	after := time.Now()
	if err != nil {
		return fleet.Facts{}, err
	}
	sections := splitSections(out)
	check := s.checkHetznerRescue
	if s.generic {
		check = s.checkRunsInMemory
	}
	if err := check(sections); err != nil {
		return fleet.Facts{}, err
	}
	facts, err := parseFacts(sections, before, after)
	if err != nil {
		return fleet.Facts{}, fleet.Errorf(fleet.Unavailable, "facts of %s: %w", s.server, err)
	}
	if s.generic {
		facts.Disks = withoutBootMedia(facts.Disks, parseMounts(sections["mounts"]))
	}
	return facts, nil
}

// Serial reads the machine's SMBIOS serial number; "" if it has none.
func (s *Session) Serial(ctx context.Context) (string, error) {
	out, err := s.run(ctx, "cat /sys/class/dmi/id/product_serial 2>/dev/null || true", nil)
	return strings.TrimSpace(out), err
}

// checkHetznerRescue requires signs that an installed system does not have together: the hostname, and either the overlay root
// over NFS or the greeting.
func (s *Session) checkHetznerRescue(sections map[string]string) error {
	overlay := strings.Contains(sections["root"], "type overlay") && strings.Contains(sections["root"], "/ramfs")
	hasGreeting := strings.Contains(sections["motd"], "Hetzner Rescue")
	if sections["hostname"] == "rescue" && (overlay || hasGreeting) {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s: the host identifies as %q and is not Hetzner's rescue system", s.server, sections["hostname"]).
		WithCause(fleet.Cause{Code: fleet.CodeNoRescue}).
		WithHint("the boot order may prefer the disk over the network, or the activation expired; start the operation again")
}

// splitSections splits the output of facts.sh into its named sections.
func splitSections(out string) map[string]string {
	sections := map[string]string{}
	for _, part := range strings.Split("\n"+out, "\n==> ")[1:] {
		name, text, _ := strings.Cut(part, "\n")
		sections[name] = strings.TrimSpace(text)
	}
	return sections
}
