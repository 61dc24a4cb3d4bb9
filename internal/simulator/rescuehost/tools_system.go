package rescuehost

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// printIfArgsMatch prints a line if the arguments match form.
func (c *call) printIfArgsMatch(form, line string) error {
	if !c.argsMatch(form) {
		return c.unsupported()
	}
	return c.printf("%s\n", line)
}

func runHostname(c *call) error { return c.printIfArgsMatch("", c.host.hostname) }

func runID(c *call) error { return c.printIfArgsMatch("-un", "root") }

func runLscpu(c *call) error {
	return c.printIfArgsMatch("", "Model name:             "+c.host.machine.CPU)
}

func runUname(c *call) error {
	if c.host.machine.Arch == "arm64" {
		return c.printIfArgsMatch("-m", "aarch64")
	}
	return c.printIfArgsMatch("-m", "x86_64")
}

// runDate prints the real time, or the time of -d, in a format of strftime.
func runDate(c *call) error {
	flags := newFlags()
	utc := flags.BoolP("utc", "u", false, "")
	date := flags.StringP("date", "d", "", "")
	if flags.Parse(c.args) != nil || flags.NArg() != 1 || !strings.HasPrefix(flags.Arg(0), "+") {
		return c.unsupported()
	}
	t := time.Now()
	if flags.Changed("date") {
		var err error
		if t, err = parseDate(*date); err != nil {
			return failf(1, "invalid date ‘%s’", *date)
		}
	}
	if *utc {
		t = t.UTC()
	}

	text := strings.NewReplacer(
		"%s", strconv.FormatInt(t.Unix(), 10), "%N", fmt.Sprintf("%09d", t.Nanosecond()), "%3N", fmt.Sprintf("%03d", t.Nanosecond()/1e6),
		"%F", t.Format(time.DateOnly), "%T", t.Format(time.TimeOnly), "%R", t.Format("15:04"),
	).Replace(flags.Arg(0)[1:])
	if strings.Contains(text, "%") {
		return c.unsupported()
	}
	return c.printf("%s\n", text)
}

// parseDate parses @SECONDS, or the date of an HTTP header.
func parseDate(s string) (time.Time, error) {
	if digits, ok := strings.CutPrefix(s, "@"); ok {
		n, err := strconv.ParseInt(digits, 10, 64)
		return time.Unix(n, 0), err
	}
	return time.Parse(time.RFC1123, s)
}

func runDmidecode(c *call) error {
	m := c.host.machine
	if c.argsMatch("-s system-uuid") {
		return c.printf("%s\n", m.UUID)
	}
	family := "To be filled by O.E.M."
	if m.Kind == world.Cloud {
		family = "Hetzner_vServer"
	}
	return c.printIfArgsMatch("-t system", fmt.Sprintf(`# dmidecode 3.4
Getting SMBIOS data from sysfs.
SMBIOS 2.8 present.

Handle 0x0100, DMI type 1, 27 bytes
System Information
	Manufacturer: %s
	Product Name: %s
	Version: Not Specified
	Serial Number: %s
	UUID: %s
	Wake-up Type: Power Switch
	SKU Number: Not Specified
	Family: %s
`, m.Manufacturer, c.host.productName(), m.Serial, m.UUID, family))
}

func runDmesg(c *call) error {
	h := c.host
	text := fmt.Sprintf("[    0.000000] Linux version %s\n[    0.000000] DMI: %s %s", kernelVersion, h.machine.Manufacturer, h.productName())
	for i, d := range h.disks {
		text += fmt.Sprintf("\n[    %d.500000] %s: %d 512-byte logical blocks", i+1, d.name, d.SizeBytes/world.SectorSize)
	}
	return c.printIfArgsMatch("", text)
}

func runSmartctl(c *call) error {
	if !c.argsMatch("-H *") {
		return c.unsupported()
	}
	if _, err := c.findDisk(c.args[1]); err != nil {
		return failf(2, "open device: %s failed: No such device", c.args[1])
	}
	result := "PASSED"
	if c.host.machine.CurrentFaults().DiskFails {
		result = "FAILED!"
	}
	return c.printf("SMART overall-health self-assessment test result: %s\n", result)
}

// runNvme prints a log without warnings. A failing disk shows in smartctl.
func runNvme(c *call) error { return c.printIfArgsMatch("smart-log *", "critical_warning\t: 0") }
