package world

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// A simulated kernel or initramfs starts with a line that identifies it. The rest is filler.
const (
	kernelMagic    = "TMKERNEL "
	initramfsMagic = "TMINITRAMFS "
)

// encodeBootFile returns a file of size bytes whose first line is magic followed by rec as JSON.
func encodeBootFile(magic string, rec any, seed string, size int) []byte {
	text, _ := json.Marshal(rec) // cannot fail for strings
	head := append(append([]byte(magic), text...), '\n')
	return append(head, fillerBytes(seed, size-len(head))...)
}

func decodeBootFile(b []byte, magic string, rec any) error {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	text, ok := bytes.CutPrefix(line, []byte(magic))
	if !ok {
		return errors.New("not a kernel of Talos")
	}
	return json.Unmarshal(text, rec)
}

type kernelRecord struct {
	Version string `json:"Version"`
	Arch    string `json:"Arch"`
}

// ReadKernel returns the system that a kernel, initramfs and command line would start in memory. It reads no disk.
func ReadKernel(kernel, initramfs []byte, cmdline string) (BootInfo, error) {
	var k kernelRecord
	var rec imageRecord
	if err := decodeBootFile(kernel, kernelMagic, &k); err != nil {
		return BootInfo{}, fmt.Errorf("kernel: %w", err)
	}
	if err := decodeBootFile(initramfs, initramfsMagic, &rec); err != nil {
		return BootInfo{}, fmt.Errorf("initramfs: %w", err)
	}
	if k.Version != rec.Version || k.Arch != rec.Arch {
		return BootInfo{}, fmt.Errorf("kernel %s %s with the modules of %s %s", k.Version, k.Arch, rec.Version, rec.Arch)
	}
	info := BootInfo{Version: rec.Version, Arch: rec.Arch, Schematic: rec.Schematic, Extensions: rec.Extensions, Cmdline: strings.TrimSpace(cmdline), Installed: rec.Installed}
	info.Platform, _ = info.KernelArg("talos.platform")
	return info, nil
}

// LoadKexec loads the kernel that starts when the running system halts with Kexec. This skips the firmware, so an armed rescue
// boot is not taken.
func (m *Machine) LoadKexec(boot BootInfo) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kexecBoot = &boot
}

// bootKexec returns the system loaded by LoadKexec, or nil if there is none or it hangs.
func (m *Machine) bootKexec() System {
	m.mu.Lock()
	next := m.kexecBoot
	m.kexecBoot = nil
	m.mu.Unlock()
	if next == nil || m.World.BootKernel == nil || next.Arch != m.Arch || m.CurrentFaults().TalosBootHangs {
		return nil
	}
	sys := m.World.BootKernel(m, *next)
	m.mu.Lock()
	m.system = sys
	m.mu.Unlock()
	return sys
}
