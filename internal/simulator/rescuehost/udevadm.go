package rescuehost

import (
	"fmt"
	"strings"
)

// runUdevadm prints the links of a disk, relative to /dev.
func runUdevadm(c *call) error {
	name, ok := strings.CutPrefix(strings.Join(c.args, " "), "info -q symlink -n ")
	if !ok {
		return c.unsupported()
	}
	if info, err := c.host.fs.stat(name); err == nil {
		if d, isDisk := info.Sys().(*node).device.(*disk); isDisk {
			_, err := fmt.Fprintln(c.stdout, strings.ReplaceAll(strings.Join(d.Symlinks(), " "), "/dev/", ""))
			return err
		}
	}
	return failf(1, "Unknown device %q: No such device", name)
}
