package host

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Memory returns figures in KiB. The page cache takes a third of the available memory.
func (h *Host) Memory(context.Context, *emptypb.Empty) (*machine.MemoryResponse, error) {
	total, free, available := h.memoryKiB()
	fraction := func(n uint64) uint64 { return max(1, total/n) }
	m := &machine.MemInfo{
		Memtotal: total, Memfree: free, Memavailable: available, Buffers: fraction(256), Cached: available - free,
		Active: fraction(9), Inactive: fraction(6), Activeanon: fraction(4096), Inactiveanon: fraction(14), Activefile: fraction(9), Inactivefile: fraction(10),
		Unevictable: fraction(1700), Mlocked: fraction(1800), Dirty: fraction(20000), Anonpages: fraction(14), Mapped: fraction(19), Shmem: fraction(1900),
		Slab: fraction(14), Sreclaimable: fraction(15), Sunreclaim: fraction(177), Kernelstack: fraction(1700), Pagetables: fraction(1100),
		Commitlimit: total / 2, Committedas: fraction(3), Vmalloctotal: 34359738367, Vmallocused: 27664, Hugepagesize: 2048,
		Directmap4K: 30720, Directmap2M: 2066432, Directmap1G: total,
	}
	return &machine.MemoryResponse{Messages: []*machine.Memory{{Meminfo: m}}}, nil
}

func (h *Host) memoryKiB() (total, free, available uint64) {
	total = uint64(h.options.Machine.MemoryBytes) >> 10
	available = total - uint64(h.Load.Read().MemoryBytes)>>10
	return total, available * 2 / 3, available
}

func (h *Host) uptimeSeconds() float64 { return max(1, time.Since(h.options.BootedAt).Seconds()) }

// SystemStat returns /proc/stat. CPU times are seconds since the boot. Guest is a part of User.
func (h *Host) SystemStat(context.Context, *emptypb.Empty) (*machine.SystemStatResponse, error) {
	uptime, cores, usage := h.uptimeSeconds(), float64(h.options.Machine.Cores), h.Load.Read()
	cpuStat := func(n float64) *machine.CPUStat {
		busy := usage.BusySeconds * n / cores
		idle := usage.Uptime*n - busy
		return &machine.CPUStat{
			User: busy * .75, Nice: busy * .03, System: busy * .19, SoftIrq: busy * .01, Steal: busy * .02,
			Guest: busy * .001, Idle: idle * .99, Iowait: idle * .01,
		}
	}
	s := &machine.SystemStat{
		BootTime: uint64(h.options.BootedAt.Unix()), CpuTotal: cpuStat(cores), IrqTotal: uint64(uptime * 1500), Irq: make([]uint64, 64),
		ContextSwitches: uint64(uptime * 3000), ProcessCreated: uint64(uptime*10) + 200, ProcessRunning: 1, SoftIrqTotal: uint64(uptime * 900),
		SoftIrq: &machine.SoftIRQStat{Timer: uint64(uptime * 300), NetRx: uint64(uptime * 200), Block: uint64(uptime * 50), Sched: uint64(uptime * 250), Rcu: uint64(uptime * 100)},
	}
	for range h.options.Machine.Cores {
		s.Cpu = append(s.Cpu, cpuStat(1))
	}
	return &machine.SystemStatResponse{Messages: []*machine.SystemStat{s}}, nil
}

// CPUInfo returns /proc/cpuinfo.
func (h *Host) CPUInfo(context.Context, *emptypb.Empty) (*machine.CPUInfoResponse, error) {
	m, vendor := h.options.Machine, "AuthenticAMD"
	if strings.Contains(m.CPU, "Intel") {
		vendor = "GenuineIntel"
	}
	all := &machine.CPUsInfo{}
	for i := range m.Cores {
		id := strconv.Itoa(i)
		all.CpuInfo = append(all.CpuInfo, &machine.CPUInfo{
			Processor: uint32(i), VendorId: vendor, CpuFamily: "25", Model: "17", ModelName: m.CPU, Stepping: "1", Microcode: "0x1000065",
			CpuMhz: 3600, CacheSize: "1024 KB", PhysicalId: "0", Siblings: uint32(m.Cores), CoreId: id, CpuCores: uint32(m.Cores),
			ApicId: id, InitialApicId: id, Fpu: "yes", FpuException: "yes", CpuIdLevel: 28, Wp: "yes",
			Flags: []string{"fpu", "vme", "sse", "sse2", "ht", "lm", "aes", "avx", "avx2", "sha_ni"}, BogoMips: 7200,
			ClFlushSize: 64, CacheAlignment: 64, AddressSizes: "48 bits physical, 48 bits virtual",
		})
	}
	return &machine.CPUInfoResponse{Messages: []*machine.CPUsInfo{all}}, nil
}

// CPUFreqStats returns empty statistics, like a kernel without frequency scaling.
func (h *Host) CPUFreqStats(context.Context, *emptypb.Empty) (*machine.CPUFreqStatsResponse, error) {
	all := &machine.CPUsFreqStats{}
	for range h.options.Machine.Cores {
		all.CpuFreqStats = append(all.CpuFreqStats, &machine.CPUFreqStats{})
	}
	return &machine.CPUFreqStatsResponse{Messages: []*machine.CPUsFreqStats{all}}, nil
}

// LoadAvg returns the busy cores: now, and on average since the boot.
func (h *Host) LoadAvg(context.Context, *emptypb.Empty) (*machine.LoadAvgResponse, error) {
	return &machine.LoadAvgResponse{Messages: []*machine.LoadAvg{h.loadAverage()}}, nil
}

func (h *Host) loadAverage() *machine.LoadAvg {
	usage := h.Load.Read()
	mean := usage.BusySeconds / max(1, usage.Uptime)
	return &machine.LoadAvg{Load1: usage.Cores, Load5: (usage.Cores + mean) / 2, Load15: mean}
}

// NetworkDeviceStats returns counters for lo and the links. Traffic follows CPU time. The total includes lo.
func (h *Host) NetworkDeviceStats(context.Context, *emptypb.Empty) (*machine.NetworkDeviceStatsResponse, error) {
	s := &machine.NetworkDeviceStats{Total: &machine.NetDev{}}
	names := append([]string{"lo"}, callOrZero(h.options.Links)...)
	for i, name := range names {
		packets := 1 + uint64(h.Load.Read().BusySeconds*1500/float64(i+1))
		d := &machine.NetDev{Name: name, RxBytes: packets * 1200, RxPackets: packets, TxBytes: packets * 760, TxPackets: packets}
		if name == "lo" {
			d.TxBytes = d.RxBytes
		}
		s.Devices = append(s.Devices, d)
		s.Total.RxBytes += d.RxBytes
		s.Total.RxPackets += d.RxPackets
		s.Total.TxBytes += d.TxBytes
		s.Total.TxPackets += d.TxPackets
	}
	slices.Sort(names)
	s.Total.Name = strings.Join(names, ", ")
	return &machine.NetworkDeviceStatsResponse{Messages: []*machine.NetworkDeviceStats{s}}, nil
}

// DiskStats returns disk counters. The write counters follow the simulated disks' actual writes.
func (h *Host) DiskStats(context.Context, *emptypb.Empty) (*machine.DiskStatsResponse, error) {
	s := &machine.DiskStats{Total: &machine.DiskStat{}}
	for _, disk := range h.options.Machine.Disks {
		d := h.diskStat(disk)
		s.Devices = append(s.Devices, d)
		t := s.Total
		t.ReadCompleted += d.ReadCompleted
		t.ReadMerged += d.ReadMerged
		t.ReadSectors += d.ReadSectors
		t.ReadTimeMs += d.ReadTimeMs
		t.WriteCompleted += d.WriteCompleted
		t.WriteMerged += d.WriteMerged
		t.WriteSectors += d.WriteSectors
		t.WriteTimeMs += d.WriteTimeMs
		t.IoTimeMs += d.IoTimeMs
		t.IoTimeWeightedMs += d.IoTimeWeightedMs
		t.DiscardCompleted += d.DiscardCompleted
		t.DiscardMerged += d.DiscardMerged
		t.DiscardSectors += d.DiscardSectors
		t.DiscardTimeMs += d.DiscardTimeMs
	}
	return &machine.DiskStatsResponse{Messages: []*machine.DiskStats{s}}, nil
}

func (h *Host) diskStat(disk *world.Disk) *machine.DiskStat {
	sectors, uptime := uint64(disk.BytesWritten())/512, uint64(h.uptimeSeconds())
	return &machine.DiskStat{
		Name: disk.Name, ReadCompleted: 2000 + uptime, ReadMerged: 80, ReadSectors: 90000 + uptime*8, ReadTimeMs: 400 + uptime,
		WriteCompleted: sectors/64 + uptime, WriteMerged: sectors/512 + uptime/2, WriteSectors: sectors + uptime*8, WriteTimeMs: sectors/2000 + uptime,
		IoTimeMs: 500 + uptime, IoTimeWeightedMs: 900 + 2*uptime, DiscardCompleted: 8, DiscardMerged: 1, DiscardSectors: 65536, DiscardTimeMs: 12,
	}
}
