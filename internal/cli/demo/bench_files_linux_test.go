package demo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/talos-manager/talos-manager/client"
)

const (
	filesServers  = 1000
	filesClusters = 10
	filesGoal     = 10 * time.Second // for the export, the apply with its plan, and the plan afterwards
)

// BenchmarkFiles sets up a fleet through the API, one server after the other. It then moves the fleet with the commands export and
// apply to a manager that knows only the accounts. Both managers are the release binary.
func BenchmarkFiles(b *testing.B) {
	binary := filepath.Join(b.TempDir(), "talos-manager")
	buildBinary(b, binary)
	o := Options{Servers: filesServers, Speed: 1, Expose: true}.withDefaults()
	sim, world, err := startSimulator(o)
	if err != nil {
		b.Fatal(err)
	}
	defer sim.Close()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		b.Fatal(err)
	}

	for b.Loop() {
		folder, total := filepath.Join(b.TempDir(), "fleet"), time.Duration(0)
		withManager := func(do func(*filesRun)) {
			o.Dir = b.TempDir()
			r, pid := serveOnSimulator(b, binary, o, sim, world)
			defer r.stop()
			f := &filesRun{runner: r, meter: &meter{b: b, pid: pid}, binary: binary, key: key}
			f.check(r.addAccounts(b.Context()))
			do(f)
		}

		fmt.Printf("%-60s%8s%14s\n", fmt.Sprintf("%d servers in %d clusters", filesServers, filesClusters), "s", "s of CPU")
		var want fleetContents
		withManager(func(f *filesRun) {
			f.createClusters()
			f.measure("for comparison: assign and patch them one by one", f.assignOneByOne)
			total += f.measureCommand("export with sealed secrets", "export", "--dir", folder, "--seal", key.Recipient().String())
			want = f.contents()
		})
		withManager(func(f *filesRun) {
			total += f.measureCommand("apply, with its plan", "apply", "-f", folder, "--yes")
			total += f.measureCommand("plan afterwards", "plan", "-f", folder) // it fails unless the plan is empty
			if diff := cmp.Diff(want, f.contents(), cmpopts.IgnoreFields(client.Ref{}, "ID")); diff != "" {
				b.Fatalf("the managers differ:\n%.3000s", diff)
			}
		})
		b.ReportMetric(total.Seconds(), "s/move")
		b.ReportMetric(filesGoal.Seconds(), "goal-s/move")
	}
}

// filesRun is one manager of BenchmarkFiles.
type filesRun struct {
	*runner
	*meter
	binary string
	key    *age.X25519Identity
}

func (f *filesRun) check(err error) {
	f.b.Helper()
	if err != nil {
		f.b.Fatal(err)
	}
}

// measure prints the duration of do, and the CPU time of the manager plus that of the client, which do returns.
func (f *filesRun) measure(name string, do func() time.Duration) time.Duration {
	cpu, start := f.cpuTime(), time.Now()
	clientCPU := do()
	took := time.Since(start)
	fmt.Printf("%-60s%8.1f%14.1f\n", name, took.Seconds(), (f.cpuTime() - cpu + clientCPU).Seconds())
	return took
}

func (f *filesRun) measureCommand(name string, args ...string) time.Duration {
	return f.measure(name, func() time.Duration {
		cmd := exec.CommandContext(f.b.Context(), f.binary, args...)
		cmd.Env = append(os.Environ(), "TALOS_MANAGER_URL="+f.url, "TALOS_MANAGER_TOKEN="+f.token, "SOPS_AGE_KEY="+f.key.String())
		if out, err := cmd.CombinedOutput(); err != nil {
			f.b.Fatalf("%s: %v\n%.3000s", name, err, out)
		}
		return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	})
}

func (f *filesRun) createClusters() {
	for i := range filesClusters {
		name := fmt.Sprint("cluster-", i)
		_, err := f.client.CreateCluster(f.b.Context(), client.NewCluster{Name: name, Endpoint: "https://" + name + ".example.com:6443"})
		f.check(err)
	}
}

// assignOneByOne gives each server a cluster, a patch and a variable, in two requests. The client's CPU time is left out.
func (f *filesRun) assignOneByOne() time.Duration {
	for i, m := range f.inventory.machines {
		change := client.AssignmentChange{Cluster: new(fmt.Sprint("cluster-", i%filesClusters)), Role: new("worker"), PrivateIP: new(fmt.Sprintf("10.0.%d.%d", i/250, i%250+1))}
		if i < 3*filesClusters {
			change.Role = new("controlplane")
		}
		_, err := f.client.AssignServer(f.b.Context(), m.Name, change)
		f.check(err)

		var own client.LayerUpdate
		own.Patches = []client.Patch{{Name: "own", Text: fmt.Sprintf("machine:\n  sysctls:\n    vm.slot: \"%d\"\n    vm.rack: ${rack}\n", i)}}
		own.Variables = map[string]string{"rack": fmt.Sprint("r", i)}
		_, err = f.client.UpdateLayer(f.b.Context(), client.LayerRef{Scope: "server", Owner: m.Name}, own)
		f.check(err)
	}
	return 0
}

// fleetContents is what must be equal on both managers. Its maps are by the server's name.
type fleetContents struct {
	Assignments    map[string]*client.Assignment
	Layers         map[string]string // revisions, which are hashes of the contents
	MachineConfigs map[string]string // with secrets
}

func (f *filesRun) contents() fleetContents {
	c := fleetContents{map[string]*client.Assignment{}, map[string]string{}, map[string]string{}}
	servers, err := f.client.Servers(f.b.Context(), client.ServerFilter{})
	f.check(err)
	if len(servers.Items) != filesServers {
		f.b.Fatalf("%d servers", len(servers.Items))
	}
	for _, s := range servers.Items {
		layer, err := f.client.Layer(f.b.Context(), client.LayerRef{Scope: "server", Owner: s.ID})
		f.check(err)
		config, err := f.client.MachineConfig(f.b.Context(), s.ID, true)
		f.check(err)
		c.Assignments[s.Name], c.Layers[s.Name], c.MachineConfigs[s.Name] = s.Assignment, layer.Revision, config.YAML
	}
	return c
}
