package talos

import (
	"context"
	"maps"
	"math"
	"os"
	"path"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// replay answers each method with its next message, and repeats the last one.
type replay struct {
	grpc.ClientConnInterface
	answers map[string][]string
}

func (r replay) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	name := path.Base(method)
	all := r.answers[name]
	if len(all) == 0 {
		return context.DeadlineExceeded
	}
	if len(all) > 1 {
		r.answers[name] = all[1:]
	}
	return prototext.Unmarshal([]byte(all[0]), reply.(proto.Message))
}

// recordedNode replays a real node's answers, without their counters per interrupt. The caller may replace answers.
func recordedNode(t *testing.T) (*Node, map[string][]string) {
	t.Helper()
	text, err := os.ReadFile("testdata/stats.txt")
	if err != nil {
		t.Fatal(err)
	}
	r := replay{answers: map[string][]string{}}
	for _, m := range regexp.MustCompile(`MachineService/(\w+)\n(.*)`).FindAllStringSubmatch(string(text), -1) {
		r.answers[m[1]] = append(r.answers[m[1]], m[2])
	}
	return &Node{c: &client.Client{MachineClient: machine.NewMachineServiceClient(r)}}, r.answers
}

func mustReadUsage(t *testing.T, n *Node) usage.Reading {
	t.Helper()
	r, err := n.ReadUsage(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestUsageOfARecordedNode(t *testing.T) {
	n, _ := recordedNode(t)
	first, second := mustReadUsage(t, n), mustReadUsage(t, n)
	first.At = first.CPU.Booted.Add(time.Minute) // the mean since an older boot is not reported
	second.At = first.At.Add(5 * time.Second)
	s := second.Since(first)

	for _, c := range []struct {
		name      string
		got, want float64
	}{
		{"cores", *s.CPU.Capacity, 2},
		{"CPU without idle time", *s.CPU.Used, 2},
		{"CPU since boot, with 283.08 of 2979.92 s idle", *first.Since(usage.Reading{}).CPU.Used, 1.8100},
		{"memory", *s.Memory.Capacity, 25_273_532_416},
		{"used memory", *s.Memory.Used, 3_778_707_456},
		{"disk", *s.Disk.Capacity, 270_553_174_016},
		{"used disk", *s.Disk.Used, 193_714_053_120},
		{"used EPHEMERAL", *s.Ephemeral.Used, 193_714_053_120},
	} {
		if math.Abs(c.got-c.want) > 0.0001 {
			t.Errorf("%s: %f, want %f", c.name, c.got, c.want)
		}
	}
	if !maps.Equal(first.Links, map[string]usage.Traffic{"eth0": {Received: 342_709_726, Sent: 9_803_726}}) {
		t.Errorf("links: %v", first.Links)
	}
}

func TestUsageCountsEverythingOnce(t *testing.T) {
	n, answers := recordedNode(t)
	answers["SystemStat"] = []string{`messages { cpu { idle: 1 } cpu {} cpu { user: 1 } cpu_total {
		user: 10 guest: 8 nice: 5 guest_nice: 4 system: 4 irq: 3 soft_irq: 2 steal: 1 idle: 60 iowait: 15 } }`}
	answers["Mounts"] = []string{`messages {
		stats { filesystem: "/dev/sda5" size: 7 mounted_on: "/system/state" }
		stats { filesystem: "/dev/dm-0" size: 100 available: 10 mounted_on: "/var" }
		stats { filesystem: "/dev/dm-0" size: 100 available: 10 mounted_on: "/var/lib/longhorn" }
		stats { filesystem: "/dev/loop3" size: 7 mounted_on: "/var/mnt/image" }
		stats { filesystem: "/dev/sdb1" size: 1000 available: 995 mounted_on: "/var/mnt/data" }
		stats { filesystem: "/dev/sdc" size: 7 mounted_on: "/var/lib/kubelet/pods/1/volumes/kubernetes.io~csi/a/mount" } }`}
	physical := []string{"enP2p1s0", "eno1", "enp0s31f6", "enx86000012ab34", "eth1"}
	devices := ""
	for _, name := range append(physical, "lo", "bond0", "eth1.4000", "veth12", "kubespan", "flannel.1", "lxc1", "envoy0") {
		devices += `devices { name: "` + name + `" } `
	}
	answers["NetworkDeviceStats"] = []string{"messages { " + devices + "}"}

	r := mustReadUsage(t, n)
	if r.CPU.Busy != 25 || r.CPU.Total != 100 || r.CPU.Cores != 2 {
		t.Errorf("CPU: %+v", r.CPU)
	}
	if r.Disk != (usage.Space{Used: 95, Size: 1100}) || r.Ephemeral != (usage.Space{Used: 90, Size: 100}) {
		t.Errorf("disk %+v, EPHEMERAL %+v", r.Disk, r.Ephemeral)
	}
	if got := slices.Sorted(maps.Keys(r.Links)); !slices.Equal(got, physical) {
		t.Errorf("links: %v", got)
	}
}

func TestUsageLacksOnlyTheDiskIfMountsHang(t *testing.T) {
	n, answers := recordedNode(t)
	delete(answers, "Mounts")
	r, err := n.ReadUsage(t.Context())
	if s := r.Since(usage.Reading{}); err == nil || s.Memory.Used == nil || s.Disk.Used != nil {
		t.Errorf("%+v, %v", r, err)
	}
}
