package world

import (
	"fmt"
	"maps"
	"strings"
)

// StockSystem is the operating system that a Cloud server is ordered with: one of Hetzner's images, such as Debian, after
// cloud-init has set it up on the first boot.
type StockSystem struct {
	Image    string // debian-12
	ServerID int64  // cloud-init's instance-id
	UserData string // user data from the order
	// Journal holds the messages logged since the first boot, in addition to the boot messages.
	Journal []string
	// NeverBooted leaves the image as it is written to a server that is created switched off.
	NeverBooted bool
}

// LoginJournal returns the journal messages of an SSH login, which show that a server has been used.
func LoginJournal() []string {
	return []string{"sshd[812]: Accepted publickey for root from 198.51.100.9 port 51234 ssh2: ED25519 SHA256:47DEQpj8HBSa", "sshd[812]: pam_unix(sshd:session): session opened for user root(uid=0) by root(uid=0)"}
}

// Install overwrites the whole disk with the system. Partitions 14 (BIOS) and 15 (EFI) precede the root partition, number 1.
func (s StockSystem) Install(d *Disk) error {
	flavor, version, _ := strings.Cut(s.Image, "-")
	name := map[string]string{"debian": "Debian GNU/Linux", "ubuntu": "Ubuntu", "rocky": "Rocky Linux"}[flavor]
	id := fmt.Sprint(s.ServerID)
	guid := func(n int) string { return fmt.Sprintf("de11%04x-0000-4000-8000-%012x", n, s.ServerID) }
	rest := (d.SizeBytes - gptBackupSize - 256*mib) / partAlign * partAlign
	g := GPT{DiskGUID: guid(0), Partitions: []Partition{
		{Index: 1, Type: TypeLinux, GUID: guid(1), Start: 256 * mib, Size: rest},
		{Index: 14, Type: TypeBIOS, GUID: guid(14), Start: mib, Size: mib},
		{Index: 15, Type: TypeEFI, GUID: guid(15), Start: 2 * mib, Size: 244 * mib},
	}}
	root := Volume{Kind: "ext4", UUID: guid(2), Files: map[string][]byte{
		"etc/os-release":                                   fmt.Appendf(nil, "PRETTY_NAME=\"%s %s\"\nID=%s\n", name, version, flavor),
		"etc/hetzner-build":                                []byte("1\n"),
		"root/.bashrc":                                     []byte("# ~/.bashrc\n"),
		"root/.ssh/authorized_keys":                        nil,
		"var/lib/cloud/data/instance-id":                   []byte(id + "\n"),
		"var/lib/cloud/instances/" + id + "/user-data.txt": []byte(s.UserData),
		"var/log/journal/" + strings.Repeat("0d", 16) + "/system.journal": []byte("LPKSHHRH\x00kernel: Linux version 6.1\x00sshd[700]: Failed password for root from 203.0.113.250 port 1 ssh2\x00" +
			strings.Join(s.Journal, "\x00")),
	}}
	if s.NeverBooted {
		maps.DeleteFunc(root.Files, func(path string, _ []byte) bool { return strings.HasPrefix(path, "var/") })
		root.Files["etc/machine-id"] = nil
	}
	boot := Volume{Kind: "vfat", UUID: "DE11-0001", Files: map[string][]byte{"EFI/BOOT/BOOTX64.EFI": []byte("MZ")}}
	d.Discard(0, d.SizeBytes)

	if err := g.Write(d, d.SizeBytes); err != nil {
		return err
	}
	if err := root.Write(d, g.Partitions[0].Start, g.Partitions[0].Size); err != nil {
		return err
	}
	return boot.Write(d, g.Partitions[2].Start, g.Partitions[2].Size)
}
