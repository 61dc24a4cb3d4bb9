package gitops_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile/foreign"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// measureCost returns the CPU time of do, and by how many MB it raised the peak memory of the process.
func measureCost(b *testing.B, do func()) (time.Duration, int) {
	peakPattern := regexp.MustCompile(`VmHWM:\s*(\d+) kB`)
	usage := func() (time.Duration, int) {
		var u syscall.Rusage
		status, err := os.ReadFile("/proc/self/status")
		if err := errors.Join(err, syscall.Getrusage(syscall.RUSAGE_SELF, &u)); err != nil {
			b.Fatal(err)
		}
		peak, _ := strconv.Atoi(string(peakPattern.FindSubmatch(status)[1]))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano()), peak
	}
	debug.FreeOSMemory()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil { // resets the peak
		b.Fatal(err)
	}
	cpuBefore, peakBefore := usage()
	do()
	cpu, peak := usage()
	return (cpu - cpuBefore).Round(time.Millisecond), (peak - peakBefore) * 1024 / 1e6
}

const benchCluster = "kind: Cluster\nname: prod\nendpoint: https://k8s.example.com:6443\ntalosVersion: v1.13.4\n"

// newBenchLab returns a manager with a cluster of one control plane.
func newBenchLab(b *testing.B) *managetest.Lab {
	l := managetest.New(b)
	const server = "--- {kind: Server, name: cp-1, address: 203.0.113.1, cluster: prod, role: controlplane}"
	if _, err := l.Files.Apply(b.Context(), "test", files(benchCluster+server)); err != nil {
		b.Fatal(err)
	}
	return l
}

func dryRunPatch(ctx context.Context, l *managetest.Lab, text string) error {
	change := patches.LayerChange{LayerRef: managetest.ClusterLayer("prod"), Contents: contentsWithPatch(text)}
	plan, err := l.Layers.Plan(ctx, patches.Change{Layers: []patches.LayerChange{change}}, patches.PlanOptions{})
	return cmp.Or(err, plan.Refusal)
}

func BenchmarkLimitsRefusal(b *testing.B) {
	l, ctx := newBenchLab(b), b.Context()
	fmt.Println("refusals (goal: 1 s of CPU time and 100 MB, for each MiB of input)")
	report := func(c oversizedPatch, path string, do func() any) {
		var got any
		cpu, memory := measureCost(b, func() { got = do() })
		fmt.Printf("  %-22s %-8s %5d kB %8v %4d MB\n", c.name, path, len(c.text)/1000, cpu, memory)
		if text := fmt.Sprint(got); !strings.Contains(text, c.want) {
			b.Errorf("%s, %s: got %.200s", c.name, path, text)
		}
	}
	for _, c := range append(oversizedPatches(), []oversizedPatch{
		{"30,000 keys", sysctlsPatch(30_000), "keys"},
		{"flat list", managetest.PodPatch("[" + strings.Repeat("a,", 500_000) + "]"), "keys and values"},
		{"flat mapping", "a: {" + strings.Repeat("a,", 500_000) + "}", "keys and values"},
		{"block list", strings.Repeat("- a\n", 250_000), "keys and values"},
		{"list in a manifest", manifestPatch("kind: A\na: [" + strings.Repeat("a,", 500_000) + "]"), "keys and values"},
		{"flat list of 8 MiB", "a: [" + strings.Repeat("a,", 4<<20) + "]", "keys and values"},
	}...) {
		report(c, "dry run", func() any { return dryRunPatch(ctx, l, c.text) })
		patch := strings.ReplaceAll("\n"+c.text, "\n", "\n    ")
		if c.name == "documents" {
			patch = " |" + patch
		}
		report(c, "plan", func() any {
			plan, err := l.Files.Plan(ctx, files(benchCluster+"variables: {long: "+longValue+"}\npatches:\n- name: p\n  patch:"+patch))
			return []any{plan.Refusals, err}
		})
	}

	c := oversizedPatch{"template", "{{ range until 100000 }}{{ repeat 100000 `x` }}{{ end }}", "the template produces"}
	report(c, "import", func() any {
		_, err := importFiles(b, foreign.Topf, map[string]string{"topf.yaml": "{clusterName: a, clusterEndpoint: a}", "all/a.yaml.tpl": c.text})
		return err
	})
}

func BenchmarkLimitsScaling(b *testing.B) {
	l := newBenchLab(b)
	repeated := func(head, item string) func(int) string {
		return func(count int) string { return head + numberedText(item, count) }
	}
	fmt.Println("CPU time of a dry run, with a tenth of the input and near the limit (goal: about 10x)")
	for _, c := range []struct {
		name  string
		count int
		patch func(int) string
	}{
		{"keys", 5000, sysctlsPatch},
		{"list items", 45_000, repeated("machine:\n  certSANs:\n", "  - a#.example.com\n")},
		{"merged list items", 9000, repeated("machine:\n network:\n  interfaces:\n", "  - {interface: e#, mtu: 1400}\n")},
		{"documents", 1000, repeated("", "--- {apiVersion: v1alpha1, kind: DummyLinkConfig, name: d#}\n")},
		{"operations", 1000, repeated("", "- {op: add, path: /machine/certSANs/-, value: a#.example.com}\n")},
		{"variables", 20_000, repeated("machine:\n  certSANs:\n", "  - a#.${hostname}\n")},
		{"levels", 90, func(n int) string {
			return managetest.PodPatch("[" + strings.Repeat(managetest.NestedMappings(n)+",", 200) + "]")
		}},
		{"objects of a chart", 900, chartPatch},
		{"secrets", 10_000, func(n int) string { return manifestPatch(numberedText("- password: a b#\n- token: #\n", n/2)) }},
	} {
		var cpu [2]time.Duration
		for i, text := range []string{c.patch(c.count / 10), c.patch(c.count)} {
			cpu[i], _ = measureCost(b, func() {
				if err := dryRunPatch(b.Context(), l, text); err != nil {
					b.Errorf("%s: %.200v", c.name, err)
				}
			})
		}
		fmt.Printf("  %6d %-20s %8v %8v %5.1fx\n", c.count, c.name, cpu[0], cpu[1], float64(cpu[1])/float64(cpu[0]))
	}
}
