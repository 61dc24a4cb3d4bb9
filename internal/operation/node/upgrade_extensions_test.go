package node_test

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	keepVersion = `{"to": "current", "yes": true, "pods": "leave"}`
	confirmed   = `{"yes": true, "pods": "leave"}`
)

// useExtension uploads the extension hello, and puts it into the settings of worker-1.
func useExtension(t *testing.T, l *operationtest.Lab, version string, edits ...func(dir string)) fleet.Extension {
	t.Helper()
	e := managetest.AddExtension(t, l.Manager, "hello", version, edits...)
	if err := l.Store.SetExtension(t.Context(), fleet.ScopeServer, l.ServerID(t, "worker-1"), e.Digest); err != nil {
		t.Fatal(err)
	}
	return e
}

func dropExtension(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	if err := l.Store.UnsetExtension(t.Context(), fleet.ScopeServer, l.ServerID(t, "worker-1"), "hello"); err != nil {
		t.Fatal(err)
	}
}

// wantWorkerImage checks the Talos version and the own extensions that worker-1 runs.
func wantWorkerImage(t *testing.T, l *operationtest.Lab, version string, own ...fleet.Extension) {
	t.Helper()
	var b talos.BootInfo
	operationtest.Eventually(t, "worker-1 to respond", func() (err error) {
		b, err = l.Ops.BootInfo(t.Context(), l.Server(t, "worker-1"))
		return err
	})
	if want := fleet.ExtensionIDs(own); b.Tag != version || !slices.Equal(b.OwnExtensions, want) || slices.Contains(b.Extensions, "hello") || b.Schematic == "" {
		t.Fatalf("it runs %s of schematic %q with %q and its own %q, want %s with %q", b.Tag, b.Schematic, b.Extensions, b.OwnExtensions, version, want)
	}
}

// wantPlan checks that the question of a dry run has all texts, and returns its warnings.
func wantPlan(t *testing.T, l *operationtest.Lab, v verb.Verb, ref, options string, texts ...string) string {
	t.Helper()
	plan, err := l.Ops.DryRun(t.Context(), v.Kind, ref, []byte(options))
	if err != nil || plan.Problem != nil {
		t.Fatalf("%v, %v", err, plan.Problem)
	}
	for _, text := range texts {
		if !strings.Contains(plan.Question.Title+plan.Question.Text, text) {
			t.Errorf("the plan does not say %q: %s %s", text, plan.Question.Title, plan.Question.Text)
		}
	}
	return strings.Join(plan.Warnings, " ")
}

func TestOwnExtensionsStayThroughUpgradesAndRollbacks(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", "control-plane-1", "worker-1")
		l.ConfigServer.Close() // the node never asks the manager

		hello := useExtension(t, l, "v1.0.0")
		wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion, "keeps Talos v1.13.9", "Extension hello v1.0.0 is added.", "first node of its hardware model with this image")
		l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.Upgrade, "worker-1", keepVersion).ID)
		wantWorkerImage(t, l, "v1.13.9", hello)
		wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion, "already runs Talos v1.13.9")
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("the nodes differ from their settings in %s", d)
		}

		m := l.Machine(t, "worker-1")
		m.CutPower()
		m.PowerOn()
		wantWorkerImage(t, l, "v1.13.9", hello)

		checkRollbackOfExtension(t, l, hello)
		hello = checkChangedFiles(t, l)

		const custom = `{"yes": true, "pods": "leave", "image": "IMAGE"}`
		options := strings.Replace(custom, "IMAGE", l.Ops.Factory.InstallerImage(fleet.VanillaSchematic, "v1.14.0", "hcloud"), 1)
		wantPlan(t, l, verb.Upgrade, "worker-1", options, "Extension hello v1.0.0 is kept.")
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, "worker-1", options).ID)
		wantWorkerImage(t, l, "v1.14.0", hello)

		checkRemoval(t, l, hello)
	})
}

// checkRollbackOfExtension goes back to the same Talos version without the extension, and forth again.
func checkRollbackOfExtension(t *testing.T, l *operationtest.Lab, hello fleet.Extension) {
	t.Helper()
	if w := wantPlan(t, l, verb.Rollback, "worker-1", confirmed); !strings.Contains(w, "will have no custom extensions") || !strings.Contains(w, "server upgrade worker-1 --talos-version current") {
		t.Errorf("before it loses the extension, a rollback warns: %q", w)
	}
	runOnWorker(t, l, verb.Rollback.Kind, confirmed)
	wantWorkerImage(t, l, "v1.13.9")
	wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion, "Extension hello v1.0.0 is added.")

	if w := wantPlan(t, l, verb.Rollback, "worker-1", confirmed); w != "" {
		t.Errorf("on the way back to the settings, a rollback warns: %q", w)
	}
	runOnWorker(t, l, verb.Rollback.Kind, confirmed)
	wantWorkerImage(t, l, "v1.13.9", hello)
}

// checkChangedFiles installs other files under the same version. Talos deletes the installer while the drain waits for a person.
func checkChangedFiles(t *testing.T, l *operationtest.Lab) fleet.Extension {
	t.Helper()
	hello := useExtension(t, l, "v1.0.0", managetest.WithFile(t, "rootfs/usr/local/share/motd", "changed"))
	wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion, "Extension hello v1.0.0 gets new files.")

	l.RunPod(t, "worker-1", "kept", map[string]string{"kept": "yes"})
	op := l.Wait(t, l.Start(t, verb.Upgrade, "worker-1", `{"to": "current", "yes": true}`).ID, time.Minute)
	if op.State != fleet.Asking || !l.LogContains(t, op.ID, "the node has the installer") || l.KubeNode(t, "worker-1").Unschedulable {
		l.LogOperation(t, op)
		t.Fatal("the installer is not on the node before the drain")
	}
	time.Sleep(90 * 60 * l.WorldSecond())
	if err := l.Ops.Approve(t.Context(), "test", op.ID, "leave"); err != nil {
		t.Fatal(err)
	}
	l.WantLog(t, l.WaitSuccess(t, op.ID), "the node deleted the installer", "reboot through the firmware", hello.ID())
	wantWorkerImage(t, l, "v1.13.9", hello)
	return hello
}

// checkRemoval removes an extension that the settings lack, which only a person may do. The first attempt is cancelled after the install.
func checkRemoval(t *testing.T, l *operationtest.Lab, hello fleet.Extension) {
	t.Helper()
	dropExtension(t, l)
	const wholeCluster = `{"talos": "current", "yes": true, "pods": "leave"}`
	_, err := l.Ops.Start(t.Context(), fleet.PolicyActor, verb.UpgradeCluster.Kind, "prod", []byte(wholeCluster))
	operationtest.WantError(t, "a policy", err, "a policy never removes extensions", "server upgrade worker-1 --talos-version current")
	if w := wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion); !strings.Contains(w, "Extension hello v1.0.0 is removed") {
		t.Errorf("it warns: %q", w)
	}

	l.Wait(t, l.StartAs(t, operationtest.CancelActor, verb.Upgrade, "worker-1", keepVersion).ID, time.Minute)
	if err := l.Store.SetExtension(t.Context(), fleet.ScopeServer, l.ServerID(t, "worker-1"), hello.Digest); err != nil {
		t.Fatal(err)
	}
	_, err = l.Ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(keepVersion))
	operationtest.WantError(t, "another image of the same version waits", err, "Talos v1.14.0 with no custom extensions is already installed", "server rollback worker-1")
	runOnWorker(t, l, verb.Rollback.Kind, confirmed)
	wantWorkerImage(t, l, "v1.14.0", hello)

	dropExtension(t, l)
	op := l.WaitSuccess(t, l.Start(t, verb.UpgradeCluster, "prod", wholeCluster).ID)
	wantWorkerImage(t, l, "v1.14.0")
	if got, c := l.RolloutSummary(t, op.ID), l.ClusterRecord(t); got != "worker-1 done" || c.WantedTalos != "" {
		t.Errorf("the roll-out went through %s, and the cluster should run %q", got, c.WantedTalos)
	}
}

func TestOwnExtensionsThatDoNotFitAreRefusedBeforeAnyChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.12.4", "v1.34.1", "control-plane-1", "worker-1")
		refused := func(why string, v verb.Verb, ref, options, text, hint string) {
			t.Helper()
			_, err := l.Ops.Start(t.Context(), "test", v.Kind, ref, []byte(options))
			operationtest.WantError(t, why, err, text, hint)
		}

		refused("current with an image of another version", verb.Upgrade, "worker-1", `{"to": "current", "image": "example.com/installer:v1.13.9"}`, "does not match Talos v1.12.4", "omit --talos-version")
		useExtension(t, l, "v1.0.0", managetest.ForTalos(t, ">= v1.6.0 < v1.14.0"))
		refused("the last of two hops", verb.UpgradeCluster, "prod", `{"talos": "v1.14.1", "loseQuorum": true}`,
			"worker-1 cannot run Talos v1.14.1 with extension hello v1.0.0, which is for Talos >= v1.6.0 < v1.14.0", "extension remove --server worker-1 hello")
		status, err := policy.LoadStatus(t.Context(), l.Ops, l.ClusterRecord(t), fleet.Policy{Channel: fleet.MinorChannel, Windows: []string{"Sat 02:00-06:00"}})
		if err != nil || status.Talos != "v1.13.9" || !strings.Contains(status.Summary, "Talos v1.14.1 is held back: extension hello is for Talos") {
			t.Errorf("a policy goes to %q: %s; %v", status.Talos, status.Summary, err)
		}
		refused("no TLS", verb.Upgrade, "worker-1", keepVersion, "which has no TLS", "registry-mirrors")
		l.Ops.URL = ""
		refused("a manager without an address", verb.Upgrade, "worker-1", keepVersion, "which it cannot reach", "set HOST")
		l.Ops.URL = "https://manager.example.com"

		s := l.Server(t, "worker-1")
		boot, err := l.Ops.BootInfo(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		for _, tc := range []struct {
			why, text string
			size      int64
			edit      func(*talos.BootInfo)
		}{
			{"another architecture", "no files for arm64", 1, func(b *talos.BootInfo) { b.Arch = "arm64" }},
			{"secure boot", "it uses Secure Boot", 1, func(b *talos.BootInfo) { b.SecureBoot = true }},
			{"a signed image without secure boot", "signed for the TPM", 1, func(b *talos.BootInfo) { b.HasPCRKey = true }},
			{"too little memory", "its custom extensions are 900000 MB, and its ", 900e9, func(*talos.BootInfo) {}},
		} {
			b := boot
			tc.edit(&b)
			err := l.Ops.CheckExtensions(t.Context(), s, &b, b.Tag, []fleet.Extension{{Name: "big", Sizes: map[fleet.Architecture]int64{fleet.AMD64: tc.size}}})
			if operationtest.WantError(t, tc.why, err, tc.text, ""); fleet.KindOf(err) != fleet.Refused || strings.Contains(fleet.HintOf(err), "extension remove") {
				t.Errorf("%s: %v; %s", tc.why, fleet.KindOf(err), fleet.HintOf(err))
			}
		}

		l.WithNode(t, "worker-1", func(n *talos.Node) error {
			for bootedWithUKI, want := range map[bool]string{false: "BOOT", true: "EFI"} {
				if p, err := n.BootPartition(t.Context(), bootedWithUKI); err != nil || p.Label != want || p.SizeBytes == 0 {
					t.Errorf("its kernels are on %+v, want %s: %v", p, want, err)
				}
			}
			return nil
		})
		s.Facts.MemoryBytes = 64e9
		big := []fleet.Extension{{Name: "big", Sizes: map[fleet.Architecture]int64{fleet.AMD64: 600e6}}}
		operationtest.WantError(t, "a small partition", l.Ops.CheckExtensions(t.Context(), s, nil, "v1.14.1", big), "600 MB, and its BOOT partition of 1048 MB", "smaller")
		l.Ops.URL = ""
		l.SetPatch(t, "arguments", "machine: {install: {grubUseUKICmdline: false, extraKernelArgs: [quiet]}}")
		operationtest.WantError(t, "kernel arguments need the call that pulls", l.Ops.CheckExtensions(t.Context(), s, nil, "v1.13.9", big), "must pull the installer", "into its schematic")
		l.SetPatch(t, "tpm", "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, tpm: {}}]}}}")
		operationtest.WantError(t, "a key in the TPM", l.Ops.CheckExtensions(t.Context(), s, nil, "v1.12.4", big), "disk keys in its TPM", "imager")
		inSettings := []fleet.Extension{useExtension(t, l, "v1.0.0")}
		operationtest.WantError(t, "the settings would add it to any image", l.Ops.CheckExtensions(t.Context(), s, nil, "v1.12.4", inSettings), "TPM", "remove it first: talos-manager extension remove --server worker-1 hello. Then build")
	})
}

// Talos before 1.13 pulls the installer from the manager, and then upgrades itself.
func TestAnOlderTalosPullsItsOwnInstallerFromTheManager(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.7.7", "v1.30.1", "control-plane-1", "worker-1")
		host := strings.TrimPrefix(l.Ops.URL, "http://")
		l.SetPatch(t, "mirror", `machine: {registries: {mirrors: {"`+host+`": {endpoints: ["`+l.Ops.URL+`"]}}}}`)
		applyConfig(t, l, "test", "worker-1", `{"yes": true}`)
		pulled := serveFromAnotherReplica(t, l)
		hello := useExtension(t, l, "v1.0.0")

		m := l.Machine(t, "worker-1")
		m.SetFaults(func(f *world.Faults) { f.InstallerExitCode = 1 })
		op := l.Start(t, verb.Upgrade, "worker-1", keepVersion)
		l.WantFailure(t, op.ID, "with no custom extensions, but should have the custom extensions "+hello.ID(), "operation retry")
		first := *pulled.Load()
		wantStatus(t, l, http.MethodGet, first, http.StatusNotFound)

		m.SetFaults(func(f *world.Faults) { f.InstallerExitCode = 0 })
		l.RunPod(t, "worker-1", "kept", map[string]string{"kept": "yes"})
		op = l.Wait(t, l.Start(t, verb.Upgrade, "worker-1", `{"to": "current", "yes": true}`).ID, time.Minute) // it asks about the pod
		path := *pulled.Load()
		token := strings.Split(path, "/")[4]
		wantStatus(t, l, http.MethodGet, path, http.StatusOK)
		wantStatus(t, l, http.MethodGet, strings.Replace(path, token, strings.Split(first, "/")[4], 1), http.StatusNotFound)
		if err := l.Ops.Approve(t.Context(), "test", op.ID, "leave"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		wantWorkerImage(t, l, "v1.7.7", hello)
		wantStatus(t, l, http.MethodGet, path, http.StatusNotFound)
		if l.LogContains(t, op.ID, token) {
			t.Error("the log has the secret name")
		}

		useExtension(t, l, "v1.0.1", managetest.ForTalos(t, ">= v1.6.0 < v1.13.0"))
		wantRefusal(t, l, verb.UpgradeCluster, "prod", `{"talos": "v1.13.9", "kubernetes": "newest"}`, "cannot run Talos v1.13.9 with extension hello", "")
		l.SetPatch(t, "old", "machine: {install: {extensions: [{image: example.com/old:v1}]}}")
		operationtest.WantError(t, "extensions in the config", l.Ops.CheckExtensions(t.Context(), l.Server(t, "worker-1"), nil, "v1.7.7", []fleet.Extension{hello}), "machine.install.extensions", "schematic")
		l.SetPatch(t, "old", "machine: {}")

		useExtension(t, l, "v1.1.0")
		wantPlan(t, l, verb.Upgrade, "worker-1", keepVersion, "Extension hello v1.0.0 changes to v1.1.0.")
		m.SetFaults(func(f *world.Faults) { f.OwnExtensionsBreakBoot = true })
		l.WantFailure(t, l.Start(t, verb.Upgrade, "worker-1", keepVersion).ID, "to respond after its reboot", "the other Talos entry in the boot menu")

		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.RemoveServerExtension, "worker-1", extensionOptions("hello")).ID), "is unchanged until its next upgrade, because it is unreachable")
		wantSettings(t, l, "worker-1")

		l.ConfigServer.Close()
		checkManagerUnreachable(t, l)
	})
}

// checkManagerUnreachable upgrades a node that cannot pull its installer. It is not drained, and no message has the secret name.
func checkManagerUnreachable(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	const name = "control-plane-1"
	applyConfig(t, l, "test", name, `{"yes": true}`)
	e := managetest.AddExtension(t, l.Manager, "other", "v1.0.0")
	if err := l.Store.SetExtension(t.Context(), fleet.ScopeServer, l.ServerID(t, name), e.Digest); err != nil {
		t.Fatal(err)
	}
	op := l.Start(t, verb.Upgrade, name, `{"to": "current", "yes": true, "loseQuorum": true}`)
	l.WantFailure(t, op.ID, "own-extensions/"+op.ID+"/…", "the node must reach "+l.Ops.URL+"/v2/")
	op = l.Wait(t, op.ID, time.Minute)
	if op.Step != "fetch the installer" || regexp.MustCompile(op.ID+`/\w`).MatchString(op.Error) {
		t.Errorf("it stopped at %q: %s", op.Step, op.Error)
	}
}

// serveFromAnotherReplica lets a manager with an empty cache answer the nodes. It returns the last path that was requested.
func serveFromAnotherReplica(t *testing.T, l *operationtest.Lab) *atomic.Pointer[string] {
	env := l.Ops.Env
	env.Installers = l.NewInstallers(t)
	replica := operation.New(env)
	var last atomic.Pointer[string]
	mux := http.NewServeMux()
	mux.HandleFunc(operation.InstallerRoute, func(w http.ResponseWriter, r *http.Request) {
		last.Store(new(r.URL.Path))
		replica.ServeInstaller(w, r)
	})
	l.ConfigServer.Config.Handler = mux
	return &last
}

func wantStatus(t *testing.T, l *operationtest.Lab, method, path string, want int) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, l.Ops.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := l.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		t.Errorf("%s %s: %s, want %d", method, path, resp.Status, want)
	}
}
