package talosnode

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/realkube"
)

var update = flag.Bool("update", false, "record how the real kube-apiserver starts")

// startupArguments has a line for each start of an API server. $GATES and $PLUGINS stand for all that we know of.
var startupArguments = []string{
	"--feature-gates=$GATES --enable-admission-plugins=$PLUGINS --event_ttl=1h --profiling=F --max-requests-inflight=0x10",
	"--feature-gates=kube:WatchList=0, --feature-gates=kube:AnyVolumeDataSource=false --emulated-version=kube=1.36 --feature-gates=kube:AnyVolumeDataSource=T",
	"--feature-gates=ProcMountType=false --emulated-version=1.35",
	"--feature-gates=AllBeta=true,AllAlpha=true",
	"--cloud-provider=external",
	"----v=2",
	"--request-timeout=60",
	"--profiling=yes",
	"--max-requests-inflight=1k",
	"--goaway-chance=1%",
	"--feature-gates=CSIMigration=true",
	"--feature-gates=ProcMountType=false",
	"--feature-gates=WatchList",
	"--feature-gates=WatchList=yes",
	"--feature-gates=kube:WatchList=true,AllBeta=true",
	"--feature-gates=wardle:WatchList=true",
	"--feature-gates=GangScheduling=true",
	"--feature-gates=GenericWorkload=true --emulated-version=1.34",
	"--emulated-version=1.32",
	"--enable-admission-plugins=PodSecurityPolicy",
	"--disable-admission-plugins=podsecurity",
	"--enable-admission-plugins=NodeRestriction --disable-admission-plugins=NodeRestriction",
	"--enable-admission-plugins=NodeRestriction --admission-control=Priority",
}

// startupRecording is how a real kube-apiserver checks its arguments. Without etcd or a port, it always exits then.
type startupRecording struct {
	Minor  int
	Flags  []string
	Errors map[string]string // by line of startupArguments; "" if it only missed etcd and the port
}

// recordingFile is of a newer version than conda-forge has. To replace it, see realkube.Programs, and use -update.
const recordingFile = "testdata/kube-apiserver-startup.json"

func (r *kubeRelease) expandArguments(line string) []string {
	var defaults []string
	for name, spec := range r.gates {
		defaults = append(defaults, fmt.Sprintf("%s=%t", name, spec.enabledByDefault))
	}
	all := strings.NewReplacer("$GATES", strings.Join(defaults, ","), "$PLUGINS", strings.Join(r.namesByProgram["plugin"], ","))
	return strings.Fields(all.Replace(line))
}

func recordStartup(t *testing.T) startupRecording {
	programs, version := realkube.Programs(t)
	own := []string{"--secure-port=-1", "--advertise-address=192.0.2.1", "--cert-dir=" + t.TempDir()}
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "kube-apiserver"), slices.Concat(own, args)...)
		out, _ := cmd.CombinedOutput()
		return strings.ReplaceAll(string(out), `\"`, `"`)
	}

	rec, out := startupRecording{Minor: minorVersion(version), Errors: map[string]string{}}, run("--v=1")
	rec.Flags = []string{"log-json-info-buffer-size", "log-json-split-stream"} // some builds lack the JSON logger
	for _, match := range regexp.MustCompile(`FLAG: --([\w-]+)=`).FindAllStringSubmatch(out, -1) {
		rec.Flags = append(rec.Flags, match[1])
	}
	slices.Sort(rec.Flags)
	rec.Flags = slices.Compact(rec.Flags)

	_, noEtcd, _ := strings.Cut(out, `"command failed"`)
	for _, line := range startupArguments {
		out := run(kubeReleases()[rec.Minor].expandArguments(line)...)
		if rec.Errors[line] = ""; !strings.HasSuffix(out, noEtcd) {
			rec.Errors[line] = out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:]
		}
	}
	return rec
}

func (rec startupRecording) check(t *testing.T) {
	r := kubeReleases()[rec.Minor]
	if !slices.Equal(rec.Flags, r.namesByProgram[apiServerPod]) {
		t.Errorf("the real one has the flags\n%v, the simulated one\n%v", rec.Flags, r.namesByProgram[apiServerPod])
	}
	for _, line := range startupArguments {
		want, isRecorded := rec.Errors[line]
		err := r.checkStartup(apiServerPod, r.expandArguments(line), nil)
		isSame := err == nil && want == "" || err != nil && strings.Contains(want, err.Error())
		if !isRecorded || !isSame {
			t.Errorf("%s: the simulated one says %v, the real one %q (recorded: %t)", line, err, want, isRecorded)
		}
	}
}

func TestTheAPIServerRefusesTheSameArgumentsAsTheRealOne(t *testing.T) {
	tier.Integration(t, tier.KubeAPIServer)
	t.Parallel()
	rec := recordStartup(t)
	if rec.check(t); !*update {
		return
	}
	text, err := json.MarshalIndent(rec, "", "\t")
	if err == nil {
		err = os.WriteFile(recordingFile, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheAPIServerRefusesTheSameArgumentsAsTheRecordedOne(t *testing.T) {
	var recorded startupRecording
	text, err := os.ReadFile(recordingFile)
	if err == nil {
		err = json.Unmarshal(text, &recorded)
	}
	if err != nil {
		t.Fatal(err)
	}
	recorded.check(t)
}
