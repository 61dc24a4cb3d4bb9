package rescuehost

import (
	"fmt"
	"slices"
	"strings"
)

const efivarsDir = "/sys/firmware/efi/efivars"

// BootEntry is a UEFI boot entry that an earlier install left.
type BootEntry struct {
	Label    string
	PartUUID string // of the EFI system partition; "" if the entry names none
	Loader   string // \EFI\debian\shimx64.efi
}

type efiEntry struct {
	number, label, devicePath string
}

// initFirmware creates the boot entries of a UEFI machine. The network comes before the disks, or no server would reach
// its rescue system. The entries last for one boot, because the world has no NVRAM.
func (h *Host) initFirmware() {
	if !h.isUEFI() {
		return
	}
	h.fs.put(efivarsDir, newDir())

	const (
		networkPath = "PciRoot(0x0)/Pci(0x1f,0x6)/MAC(901b0e000001,0)/IPv4(0.0.0.00.0.0.0,0,0)..BO"
		diskPath    = "PciRoot(0x0)/Pci(0x1c,0x0)/NVMe(0x1,00-25-38-B3-21-C5-52-7C)..BO"
	)
	h.efiEntries = []efiEntry{{"0001", "UEFI: PXE IP4 Intel(R) Ethernet Connection (H) I219-LM", networkPath}}
	for i, d := range h.machine.Disks {
		h.efiEntries = append(h.efiEntries, efiEntry{fmt.Sprintf("%04X", i+2), "UEFI OS (" + d.Model + ")", diskPath})
	}
	for _, e := range h.efiEntries {
		h.bootOrder = append(h.bootOrder, e.number)
	}

	for i, e := range h.options.BootEntries {
		entry := efiEntry{fmt.Sprintf("%04X", i+0x10), e.Label, diskPath}
		if e.PartUUID != "" {
			entry.devicePath = fmt.Sprintf("HD(1,GPT,%s,0x800,0x20000)/File(%s)", e.PartUUID, e.Loader)
		}
		h.efiEntries = append(h.efiEntries, entry)
		h.bootOrder = slices.Insert(h.bootOrder, 0, entry.number) // an installer puts its system first
	}
}

// runEfibootmgr lists the boot entries and sets their order. The order is read-only until efivarfs is remounted.
func runEfibootmgr(c *call) error {
	h, flags := c.host, newFlags()
	order := flags.StringP("bootorder", "o", "", "")
	deleteNext := flags.BoolP("delete-bootnext", "N", false, "")
	verbose := flags.BoolP("verbose", "v", false, "")
	quiet := flags.BoolP("quiet", "q", false, "")
	isReadOnly := func(m mount) bool { return m.target == efivarsDir && m.isReadOnly() }
	switch {
	case flags.Parse(c.args) != nil || flags.NArg() > 0:
		return c.unsupported()
	case !h.isUEFI():
		return failf(2, "EFI variables are not supported on this system.")
	case *deleteNext: // the simulated firmware never has one
		return failf(10, "Could not delete BootNext: No such file or directory")
	case *order != "" && slices.ContainsFunc(h.listMounts(), isReadOnly):
		return failf(5, "Could not set variable: Read-only file system")
	}

	h.mu.Lock()
	if *order != "" {
		h.bootOrder = strings.Split(strings.ToUpper(*order), ",")
	}
	lines := []string{"BootCurrent: 0001", "Timeout: 1 seconds", "BootOrder: " + strings.Join(h.bootOrder, ",")}
	h.mu.Unlock()
	if *quiet {
		return nil
	}

	for _, e := range h.efiEntries {
		line := "Boot" + e.number + "* " + e.label
		if *verbose {
			line += "\t" + e.devicePath
		}
		lines = append(lines, line)
	}
	return c.printLines(lines)
}
