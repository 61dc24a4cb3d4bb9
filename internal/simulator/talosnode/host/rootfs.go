package host

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// buildTree returns the node's current file system.
func (h *Host) buildTree() fileTree {
	t := fileTree{}
	for _, dir := range []string{"/boot", "/dev", "/lib", "/mnt", "/opt", "/root", "/run", "/system/config", "/tmp", "/var/lib", "/var/log"} {
		t.add(File{Path: dir, Dir: true})
	}
	for _, part := range [][]File{h.etcFiles(), h.procFiles(), h.sysFiles(), h.usrFiles(), h.varLogFiles(), h.kubeletFiles(), callOrZero(h.options.Files)} {
		for _, f := range part {
			t.add(f)
		}
	}
	return t
}

func textFile(name, format string, args ...any) File {
	return File{Path: name, Contents: fmt.Appendf(nil, format, args...)}
}

func (h *Host) etcFiles() []File {
	hosts := "127.0.0.1 localhost\n"
	for _, p := range callOrZero(h.options.Addresses) {
		hosts += fmt.Sprintf("%s  %s\n", p.Addr(), callOrZero(h.options.Hostname))
	}
	hosts += "::1       localhost ip6-localhost ip6-loopback\nff02::1   ip6-allnodes\nff02::2   ip6-allrouters\n"
	return []File{
		textFile("/etc/os-release", "NAME=\"Talos\"\nID=talos\nVERSION_ID=%[1]s\nPRETTY_NAME=\"Talos (%[1]s)\"\nHOME_URL=\"https://www.talos.dev/\"\n"+
			"BUG_REPORT_URL=\"https://github.com/siderolabs/talos/issues\"\nVENDOR_NAME=\"Sidero Labs\"\nVENDOR_URL=\"https://www.siderolabs.com/\"\n",
			h.options.Version),
		textFile("/etc/hostname", "%s\n", callOrZero(h.options.Hostname)),
		textFile("/etc/hosts", "%s", hosts),
		textFile("/etc/resolv.conf", "nameserver 127.0.0.53\n"),
		textFile("/etc/machine-id", "%s\n", strings.ReplaceAll(h.options.Machine.UUID, "-", "")),
		textFile("/etc/nsswitch.conf", "hosts: files dns\n"),
		{Path: "/etc/localtime", Link: "/usr/share/zoneinfo/Etc/UTC"},
		{Path: "/etc/ssl/certs/ca-certificates", Size: 221184},
		textFile("/etc/containerd/config.toml", "version = 3\ndisabled_plugins = [\"io.containerd.internal.v1.tracing\"]\n"),
		textFile("/etc/cri/conf.d/00-base.part", "version = 3\n"),
		{Path: "/etc/cri/conf.d/01-registries.part", Mode: 0o600, Contents: []byte("[plugins]\n")},
		{Path: "/etc/cri/conf.d/20-customization.part", Mode: 0o600},
		{Path: "/etc/cri/conf.d/cri.toml", Mode: 0o600, Contents: []byte("version = 3\n")},
		{Path: "/etc/cri/conf.d/hosts", Dir: true},
		{Path: "/etc/cni", Dir: true},
	}
}

func (h *Host) procFiles() []File {
	total, free, available := h.memoryKiB()
	load := h.loadAverage()
	files := []File{
		textFile("/proc/cmdline", "%s\n", h.options.Cmdline),
		textFile("/proc/version", "Linux version %s #1 SMP PREEMPT_DYNAMIC\n", h.options.Kernel),
		textFile("/proc/meminfo", "MemTotal:       %8d kB\nMemFree:        %8d kB\nMemAvailable:   %8d kB\n", total, free, available),
		textFile("/proc/loadavg", "%.2f %.2f %.2f 1/521 2048\n", load.Load1, load.Load5, load.Load15),
		textFile("/proc/uptime", "%.2f 0.00\n", time.Since(h.options.BootedAt).Seconds()),
		textFile("/proc/mounts", "/dev/loop0 / squashfs ro,relatime 0 0\n"),
		textFile("/proc/modules", ""),
		textFile("/proc/sys/kernel/random/boot_id", "%s\n", h.options.BootID),
		textFile("/proc/sys/kernel/hostname", "%s\n", callOrZero(h.options.Hostname)),
		textFile("/proc/sys/kernel/osrelease", "%s\n", h.options.Kernel),
	}
	cpus := ""
	for i := range h.options.Machine.Cores {
		cpus += fmt.Sprintf("processor\t: %d\nmodel name\t: %s\n\n", i, h.options.Machine.CPU)
	}
	return append(files, textFile("/proc/cpuinfo", "%s", cpus))
}

func (h *Host) sysFiles() []File {
	m := h.options.Machine
	files := []File{
		{Path: "/sys/class/dmi/id/product_uuid", Mode: 0o400, Contents: []byte(m.UUID + "\n")},
		textFile("/sys/class/dmi/id/product_name", "%s\n", m.Product),
		textFile("/sys/class/dmi/id/sys_vendor", "%s\n", m.Manufacturer),
		{Path: "/sys/class/dmi/id/product_serial", Mode: 0o400, Contents: []byte(m.Serial + "\n")},
		{Path: "/sys/fs/cgroup", Dir: true},
	}
	for _, d := range m.Disks {
		files = append(files,
			textFile("/sys/block/"+d.Name+"/size", "%d\n", d.SizeBytes/512),
			textFile("/sys/block/"+d.Name+"/device/model", "%s\n", d.Model),
			textFile("/sys/block/"+d.Name+"/queue/rotational", "%d\n", map[bool]int{true: 1}[d.Rotational]))
	}

	for i, l := range callOrZero(h.options.Links) {
		if i == 0 {
			files = append(files, textFile("/sys/class/net/"+l+"/address", "%s\n", m.MAC))
		}
		files = append(files, textFile("/sys/class/net/"+l+"/operstate", "up\n"))
	}

	if m.CurrentFaults().SecureBoot { // simulated boards have a TPM only with Secure Boot
		files = append(files, textFile("/sys/class/tpm/tpm0/tpm_version_major", "2\n"))
	}
	if m.UEFI {
		files = append(files, File{Path: "/sys/firmware/efi/efivars", Dir: true})
	}
	return files
}

func (h *Host) usrFiles() []File {
	files := []File{
		{Path: "/bin", Link: "usr/bin"},
		{Path: "/sbin", Link: "usr/bin"},
		{Path: "/usr/sbin", Link: "bin"},
		{Path: "/usr/share/zoneinfo/Etc/UTC", Size: 114},
		textFile("/usr/lib/modules/"+h.options.Kernel+"/modules.order", ""),
	}
	for name, size := range map[string]int64{"init": 97 << 20, "containerd": 42857 * chunkSize, "containerd-shim-runc-v2": 8 << 20, "runc": 12 << 20} {
		files = append(files, File{Path: "/usr/bin/" + name, Mode: 0o755, Size: size})
	}
	return files
}

// varLogFiles returns the service logs, which Talos also writes to EPHEMERAL.
func (h *Host) varLogFiles() []File {
	if callOrZero(h.options.Maintenance) {
		return nil
	}
	files := []File{{Path: "/var/log/audit", Dir: true}, {Path: "/var/log/containers", Dir: true}, {Path: "/var/log/pods", Dir: true}}
	for _, id := range h.options.Logs.IDs() {
		files = append(files, File{Path: "/var/log/" + id + ".log", Mode: 0o600, Contents: h.options.Logs.find(id).contents()})
	}
	for _, p := range callOrZero(h.options.Pods) {
		files = append(files, File{Path: path.Join("/var/log/pods", p.Namespace+"_"+p.Name+"_"+p.UID), Dir: true})
	}
	return files
}

// kubeletFiles returns the kubelet's files once it runs, without their secrets.
func (h *Host) kubeletFiles() []File {
	if !slices.ContainsFunc(callOrZero(h.options.Services), func(p Process) bool { return p.Service == "kubelet" }) {
		return nil
	}
	return []File{
		{Path: "/etc/kubernetes/bootstrap-kubeconfig", Mode: 0o600, Contents: []byte("apiVersion: v1\nkind: Config\n")},
		{Path: "/etc/kubernetes/kubeconfig-kubelet", Mode: 0o600, Contents: []byte("apiVersion: v1\nkind: Config\n")},
		{Path: "/etc/kubernetes/kubelet.yaml", Mode: 0o600, Contents: []byte("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n")},
		{Path: "/etc/kubernetes/pki/ca.crt", Mode: 0o400, Size: 595},
		{Path: "/var/lib/kubelet/pods", Dir: true},
	}
}

// partitionName returns a name such as sda1 or nvme0n1p1.
func partitionName(disk string, n int) string {
	if strings.HasPrefix(disk, "nvme") {
		disk += "p"
	}
	return disk + strconv.Itoa(n)
}
