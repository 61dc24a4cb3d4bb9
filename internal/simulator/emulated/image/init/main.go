// Package main is the init of a test image. It imitates Talos from the kernel's start to the arrival of the machine config, and
// reports on the serial line (package console). It mounts the system extensions, reads the kernel command line and META, sets up
// the network, expands talos.config and fetches the config once. Without talos.config it starts the maintenance API. It never
// applies the config and never exits.
package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

func main() {
	m := &machine{serialPort: os.Stdout}
	if err := m.boot(); err != nil {
		m.report(console.Event{Name: console.Failed, Text: err.Error()})
	}
	for { // the kernel panics if init exits
		var status unix.WaitStatus
		if _, err := unix.Wait4(-1, &status, 0, nil); err != nil {
			time.Sleep(time.Hour)
		}
	}
}

// machine holds the facts that the init gathers about its machine.
type machine struct {
	serialPort   *os.File
	cmdline      string
	uuid         string // from SMBIOS, unless META overrides it
	serialNumber string // from SMBIOS
	nic          net.Interface
	meta         map[uint32]string
}

func (m *machine) report(e console.Event) {
	_, _ = m.serialPort.WriteString(e.String()) // nowhere to report a failure
}

func (m *machine) boot() error {
	if err := mountAll(); err != nil {
		return err
	}
	serial, err := os.OpenFile("/dev/ttyS0", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}

	m.serialPort = serial
	if err := os.WriteFile("/proc/sys/kernel/printk", []byte("3 4 1 3"), 0); err != nil { // kernel messages would break up our lines
		return err
	}
	line, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return err
	}

	m.cmdline = strings.TrimSpace(string(line))
	m.report(console.Event{Name: console.Started, Text: m.cmdline})
	if err := m.mountExtensions(); err != nil {
		return err
	}
	if err := loadModules("/modules"); err != nil {
		return err
	}

	if err := m.readIdentity(); err != nil {
		return err
	}
	if err := m.readMeta(); err != nil {
		return err
	}

	if err := m.configureNetwork(); err != nil {
		return err
	}
	source := kernelArgValues(m.cmdline, "talos.config")
	if len(source) == 0 || source[0] == "none" {
		return m.execMaintenance()
	}
	return m.fetchConfig(source[0])
}

func mountAll() error {
	for _, fs := range [][2]string{{"devtmpfs", "/dev"}, {"proc", "/proc"}, {"sysfs", "/sys"}} {
		if err := unix.Mount(fs[0], fs[1], fs[0], 0, ""); err != nil && err != unix.EBUSY {
			return fmt.Errorf("mount %s: %w", fs[1], err)
		}
	}
	return nil
}

// loadModules loads a directory's kernel modules in name order.
func loadModules(dir string) error {
	files, err := filepath.Glob(dir + "/*.ko")
	if err != nil {
		return err
	}
	slices.Sort(files)
	for _, path := range files {
		code, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if strings.HasSuffix(path, "-nvme.ko") {
			err = loadNVMe(code)
		} else {
			err = unix.InitModule(code, "")
		}
		if err != nil {
			return fmt.Errorf("load %s: %w", path, err)
		}
	}
	return nil
}

// loadNVMe loads the driver so that Linux uses the identifiers of QEMU's NVMe disks. A quirk in the driver's ID table ignores
// them, because they all used to be the same. An ID added before the driver binds a device takes precedence over that table.
func loadNVMe(code []byte) error {
	const probe, newID = "/sys/bus/pci/drivers_autoprobe", "/sys/bus/pci/drivers/nvme/new_id"
	if err := os.WriteFile(probe, []byte("0"), 0); err != nil {
		return err
	}
	if err := unix.InitModule(code, ""); err != nil {
		return err
	}
	if err := os.WriteFile(newID, []byte("1b36 0010 ffffffff ffffffff 0 0 0"), 0); err != nil {
		return err
	}
	return os.WriteFile(probe, []byte("1"), 0)
}

// kernelArgValues returns all values of a kernel argument. For single-valued arguments Talos uses the first (go-procfs First).
func kernelArgValues(cmdline, name string) []string {
	var all []string
	for field := range strings.FieldsSeq(cmdline) {
		if value, ok := strings.CutPrefix(field, name+"="); ok {
			all = append(all, value)
		}
	}
	return all
}

// readIdentity reads the UUID and serial number from SMBIOS and finds the network card.
func (m *machine) readIdentity() error {
	m.uuid, m.serialNumber = strings.ToLower(readDMI("product_uuid")), readDMI("product_serial")
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(50 * time.Millisecond) { // devices appear asynchronously
		all, err := net.Interfaces()
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(all, func(i net.Interface) bool { return len(i.HardwareAddr) == 6 && i.Flags&net.FlagLoopback == 0 }); i >= 0 {
			m.nic = all[i]
			break
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("there is no network card")
		}
	}
	m.report(console.Event{Name: console.Identity, UUID: m.uuid, Serial: m.serialNumber, MAC: m.nic.HardwareAddr.String()})
	return nil
}

func readDMI(file string) string {
	b, err := os.ReadFile("/sys/class/dmi/id/" + file)
	if err != nil {
		return "" // a machine without SMBIOS has no such directory
	}
	return strings.TrimSpace(string(b))
}

// execMaintenance replaces the init with the maintenance API. Open files do not survive the exec.
func (m *machine) execMaintenance() error {
	return unix.Exec("/maintenance", []string{"/maintenance"}, []string{"UUID=" + m.uuid, "SERIAL=" + m.serialNumber})
}
