package talosnode_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// recordedApply is one recorded ApplyConfiguration call.
type recordedApply struct {
	Case, Mode, Code, Message string
	DryRun                    bool `json:"dry_run"`
	Response                  any
}

// details returns the mode and the text before the diff from the recorded response.
func (a recordedApply) details() (mode, text string) {
	r, _ := a.Response.(map[string]any)
	list, _ := r["messages"].([]any)
	if len(list) == 0 {
		return "", ""
	}
	m, _ := list[0].(map[string]any)
	mode, _ = m["mode"].(string)
	text, _ = m["mode_details"].(string)
	return mode, strings.SplitN(text, "Config diff:", 2)[0]
}

func (l *lab) applyWithMode(c *client.Client, data []byte, mode string, dryRun bool) (*machine.ApplyConfiguration, error) {
	r, err := c.ApplyConfiguration(context.Background(), &machine.ApplyConfigurationRequest{
		Data: data, DryRun: dryRun,
		Mode: machine.ApplyConfigurationRequest_Mode(machine.ApplyConfigurationRequest_Mode_value[mode]),
	})
	if err != nil {
		return nil, err
	}
	return r.GetMessages()[0], nil
}

// checkApply replays a recorded call and compares the responses. Lines about container mode appear only in the recordings.
func (l *lab) checkApply(c *client.Client, a recordedApply, data []byte) {
	l.t.Helper()
	got, err := l.applyWithMode(c, data, a.Mode, a.DryRun)
	if status.Code(err).String() != a.Code {
		l.t.Errorf("%s, %s: %v, recorded %s %s", a.Case, a.Mode, err, a.Code, a.Message)
		return
	}
	if err != nil {
		if strings.Contains(a.Message, "yaml: ") { // the 1.14 library words it differently
			return
		}
		if g, w := stripRecordingNoise(status.Convert(err).Message()), stripRecordingNoise(a.Message); g != w {
			l.t.Errorf("%s, %s:\n%q, recorded\n%q", a.Case, a.Mode, g, w)
		}
		return
	}
	mode, text := a.details()
	if mode == "" {
		mode = "REBOOT"
	}
	if a.Response != nil && text != "" && (got.GetMode().String() != mode || !strings.HasPrefix(got.GetModeDetails(), text)) {
		l.t.Errorf("%s, %s: %s %.200q, recorded %s %q", a.Case, a.Mode, got.GetMode(), got.GetModeDetails(), mode, text)
	}
}

// stripRecordingNoise removes container mode lines, error counts and the config diff from a message.
func stripRecordingNoise(message string) string {
	message, _, _ = strings.Cut(message, "\ndiff:\n")
	var kept []string
	for _, line := range strings.Split(message, "\n") {
		if !strings.Contains(line, "container mode") && !strings.Contains(line, "errors occurred") && !strings.Contains(line, "error occurred") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "\n")
}

func TestApplyConfigurationInMaintenanceAnswersAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m := l.startMachine(2, nil)
		c := l.waitForMaintenance(m)
		cp, worker := string(l.controlPlaneConfig(m)), string(l.workerConfig(m))
		edit := func(old, new string) []byte { return []byte(strings.Replace(cp, old, new, 1)) }
		bodies := map[string][]byte{
			"empty data, dry_run":            {},
			"not yaml":                       []byte("a: [b"),
			"yaml scalar":                    []byte("hello"),
			"yaml without kind/version":      []byte("a: b\n"),
			"unknown document kind":          []byte("apiVersion: v1alpha1\nkind: NoSuchConfig\n"),
			"unknown key in machine":         edit("machine:\n", "machine:\n    nosuchkey: 1\n"),
			"unknown keys, two levels":       []byte(strings.Replace(string(edit("machine:\n", "machine:\n    nosuchkey: {a: 1}\n")), "cluster:\n", "cluster:\n    otherkey: 2\n", 1)),
			"wrong machine type":             edit("type: controlplane", "type: foobar"),
			"no install section":             []byte(cp),
			"no machine section":             []byte("version: v1alpha1\ncluster:\n    controlPlane:\n        endpoint: https://10.5.0.2:6443\n"),
			"invalid node label":             edit("    nodeLabels:\n", "    nodeLabels:\n        bad label: x y\n"),
			"duplicate documents":            nil,
			"wrong field type":               []byte("version: v1alpha1\ndebug: []\n"),
			"valid worker, dry_run":          []byte(worker),
			"only a HostnameConfig document": []byte("apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: abc\n"),
		}
		for _, mode := range []string{"REBOOT", "AUTO", "NO_REBOOT", "STAGED", "TRY"} {
			bodies["valid control plane, dry_run, mode "+mode] = []byte(cp)
			bodies["INVALID-in-maintenance? mode "+mode+" not dry"] = bodies["wrong machine type"]
		}
		bodies["hostname twice (HostnameConfig and machine.network.hostname)"] = edit("    install:\n", "    network:\n        hostname: abc\n    install:\n")
		n := 0
		for _, a := range decodeRecording[recordedApply](t, "01-maintenance-apply-config.jsonl") {
			if data := bodies[a.Case]; data != nil {
				l.checkApply(c, a, data)
				n++
			}
		}
		if n < 20 {
			t.Errorf("only %d cases", n)
		}
	})
}

func TestADryRunOnARunningControlPlaneAnswersAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		cp := string(l.controlPlaneConfig(m))
		edit := func(old, new string) []byte { return []byte(strings.Replace(cp, old, new, 1)) }
		bodies := map[string][]byte{
			"no change":                                              []byte(cp),
			"no-reboot-able change (node label)":                     edit("    nodeLabels:\n", "    nodeLabels:\n        rec: \"1\"\n"),
			"new document (KmsgLogConfig)":                           []byte(cp + "---\napiVersion: v1alpha1\nkind: KmsgLogConfig\nname: remote\nurl: tcp://10.5.0.1:5140/\n"),
			"reboot-only change (machine.features.diskQuotaSupport)": edit("diskQuotaSupport: true", "diskQuotaSupport: false"),
			"invalid (machine type)":                                 edit("type: controlplane", "type: foobar"),
			"worker config on a control plane":                       l.workerConfig(m),
			"only a HostnameConfig document":                         []byte("apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: abc\n"),
		}
		n := 0
		for _, a := range decodeRecording[recordedApply](t, "06-apply-dry-run.jsonl") {
			if data := bodies[a.Case]; data != nil {
				l.checkApply(c, a, data)
				n++
			}
		}
		if n != 35 {
			t.Errorf("%d cases", n)
		}
	})
}

// configVersions returns the versions of the persistent and the active MachineConfig resource.
func (l *lab) configVersions(c *client.Client) (persistent, running string) {
	l.t.Helper()
	list, err := safe.StateListAll[*config.MachineConfig](context.Background(), c.COSI)
	if err != nil {
		l.t.Fatal(err)
	}
	for r := range list.All() {
		switch r.Metadata().ID() {
		case config.PersistentID:
			persistent = r.Metadata().Version().String()
		case config.ActiveID:
			running = r.Metadata().Version().String()
		}
	}
	return persistent, running
}

func TestEveryModeOfApplyTouchesTheConfigsAsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		cp := string(l.controlPlaneConfig(m))
		label := []byte(strings.Replace(cp, "    nodeLabels:\n", "    nodeLabels:\n        rec: \"1\"\n", 1))
		quota := []byte(strings.Replace(cp, "diskQuotaSupport: true", "diskQuotaSupport: false", 1))
		for _, step := range []struct {
			why                 string
			data                []byte
			mode                string
			persistent, running int // expected version increments
		}{
			{"an unchanged config is a new version of both", []byte(cp), "AUTO", 1, 1},
			{"a label needs no reboot", label, "AUTO", 1, 1},
			{"a trial runs but is not kept", []byte(cp), "TRY", 0, 1},
			{"any apply ends a trial", label, "NO_REBOOT", 1, 1},
			{"staged is kept but does not run", []byte(cp), "STAGED", 1, 0},
		} {
			p0, r0 := l.configVersions(c)
			if _, err := l.applyWithMode(c, step.data, step.mode, false); err != nil {
				t.Fatalf("%s: %v", step.why, err)
			}
			p1, r1 := l.configVersions(c)
			if atoi(p1)-atoi(p0) != step.persistent || atoi(r1)-atoi(r0) != step.running {
				t.Errorf("%s: %s to %s, %s to %s", step.why, p0, p1, r0, r1)
			}
		}
		_, err := l.applyWithMode(c, quota, "NO_REBOOT", false)
		if status.Code(err) != codes.InvalidArgument || !strings.HasPrefix(status.Convert(err).Message(), "this config change can't be applied in immediate mode\ndiff:\n--- a\n+++ b\n@@") {
			t.Errorf("a change that needs a reboot: %v", err)
		}
		r, err := l.applyWithMode(c, quota, "AUTO", false)
		if err != nil || r.GetMode() != machine.ApplyConfigurationRequest_REBOOT || !strings.HasPrefix(r.GetModeDetails(), "Applied configuration with a reboot: this config change") {
			t.Fatalf("with a reboot: %v %v", r, err)
		}
		_, err = l.applyWithMode(c, quota, "AUTO", false)
		l.checkStatus(err, codes.FailedPrecondition, "configuration was already applied and node is rebooting, cannot apply more configuration changes until next reboot")
		c = l.waitForAPI(m)
		l.eventually("the new config", func(ctx context.Context) bool {
			r, err := safe.StateGetByID[*config.MachineConfig](ctx, c.COSI, config.ActiveID)
			return err == nil && !*r.Provider().RawV1Alpha1().MachineConfig.MachineFeatures.DiskQuotaSupport
		})
	})
}

func TestTryModeRevertsByItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		_, before := l.configVersions(c)
		r, err := c.ApplyConfiguration(context.Background(), &machine.ApplyConfigurationRequest{
			Data: l.controlPlaneConfig(m),
			Mode: machine.ApplyConfigurationRequest_TRY, TryModeTimeout: durationpb.New(12 * time.Second),
		})
		if err != nil || !strings.HasSuffix(r.GetMessages()[0].GetModeDetails(), "and will be automatically reverted back in 12s") {
			t.Fatalf("%v %v", r, err)
		}
		l.eventually("the config before", func(context.Context) bool { _, now := l.configVersions(c); return atoi(now)-atoi(before) == 2 })
	})
}

func TestTalos114AppliesWithoutRebootAndRejectsRebootMode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		_, err := l.applyWithMode(c, l.controlPlaneConfig(m), "REBOOT", false)
		l.checkStatus(err, codes.Unimplemented, "the REBOOT mode is not supported, please use AUTO or NO_REBOOT modes instead")
		if r, err := l.applyWithMode(c, l.workerConfig(m), "AUTO", true); err != nil || r.GetMode() != machine.ApplyConfigurationRequest_NO_REBOOT {
			t.Errorf("%v %v", r, err)
		}
	})
}

func TestADocumentNewerThanTheNodeIsNotRegistered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		c := l.waitForMaintenance(l.startMachine(2, nil))
		_, err := l.applyWithMode(c, []byte("apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n    a.b: c\n"), "AUTO", true)
		l.checkStatus(err, codes.InvalidArgument, `error decoding document v1alpha1/SysctlConfig/ (line 1): "SysctlConfig" "v1alpha1": not registered`)
	})
}

func TestAnIncompleteConfigIsTakenAndTheNodeStaysInMaintenance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		c := l.waitForMaintenance(l.startMachine(2, nil))
		if _, err := l.applyWithMode(c, []byte("apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: abc\n"), "AUTO", false); err != nil {
			t.Fatal(err)
		}
		l.eventually("the hostname", func(ctx context.Context) bool {
			r, err := c.MachineClient.Hostname(ctx, &emptypb.Empty{})
			return err == nil && r.GetMessages()[0].GetHostname() == "abc"
		})
		if s := machineStage(context.Background(), c); s != "maintenance true" {
			t.Errorf("stage %s", s)
		}
	})
}

// A stored config is not always in effect: etcd keeps its arguments until the next boot. A STATE whose encryption does not match
// the config never opens again.
func TestSomeConfigChangesWaitForTheNextBootAndSomeBreakIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(c, &machine.BootstrapRequest{})
		etcd := func(ctx context.Context, c *client.Client) string {
			r, err := c.Processes(ctx)
			if err != nil {
				return ""
			}
			for _, p := range r.GetMessages()[0].GetProcesses() {
				if strings.HasPrefix(p.GetArgs(), "etcd") {
					return p.GetArgs()
				}
			}
			return ""
		}
		l.eventually("etcd", func(ctx context.Context) bool { return etcd(ctx, c) == "etcd" })
		text := strings.Replace(string(l.controlPlaneConfig(m)), "\n    etcd:\n", "\n    etcd:\n        extraArgs: {quota-backend-bytes: \"1\"}\n", 1)
		if _, err := l.applyWithMode(c, []byte(text), "NO_REBOOT", false); err != nil {
			t.Fatal(err)
		}
		if got := etcd(t.Context(), c); got != "etcd" {
			t.Errorf("etcd has its new arguments at once: %s", got)
		}
		if err := c.Reboot(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.eventually("etcd with its new arguments", func(ctx context.Context) bool { return strings.Contains(etcd(ctx, c), "--quota-backend-bytes=1") })

		deadly := text + "\n---\napiVersion: v1alpha1\nkind: VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}\n"
		if _, err := l.applyWithMode(c, []byte(deadly), "NO_REBOOT", false); err != nil {
			t.Fatal(err)
		}
		if err := c.Reboot(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Version(ctx); err == nil {
			t.Error("a node opens a STATE that is not as its config says")
		}
	})
}
