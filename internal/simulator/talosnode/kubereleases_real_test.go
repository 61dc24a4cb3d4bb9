package talosnode

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// realMinor is the Kubernetes minor that tools/kube-apiserver builds.
const realMinor = 36

// realAPIServer returns a function that runs the real kube-apiserver and returns its output. Without etcd or a port, it always
// exits after checking its arguments.
func realAPIServer(t *testing.T) func(args ...string) string {
	t.Helper()
	tier.Integration(t, tier.KubeAPIServer)
	path := cmp.Or(os.Getenv("TALOS_MANAGER_KUBE_APISERVER"), filepath.Join("..", "..", "..", "bin", "kube-apiserver", "kube-apiserver"))
	if _, err := os.Stat(path); err != nil {
		tier.Missing(t, "no real kube-apiserver: run tools/kube-apiserver/build.sh (minutes, once)")
	}
	own := []string{"--secure-port=-1", "--advertise-address=192.0.2.1", "--cert-dir=" + t.TempDir()}
	return func(args ...string) string {
		out, _ := exec.CommandContext(t.Context(), path, slices.Concat(own, args)...).CombinedOutput()
		return strings.ReplaceAll(string(out), `\"`, `"`)
	}
}

func TestTheAPIServerRefusesTheSameArgumentsAsTheRealOne(t *testing.T) {
	t.Parallel()
	run, r := realAPIServer(t), kubeReleases()[realMinor]
	var defaults []string
	for name, spec := range r.gates {
		defaults = append(defaults, fmt.Sprintf("%s=%t", name, spec.enabledByDefault))
	}

	out := run("--v=1")
	flags := []string{"log-json-info-buffer-size", "log-json-split-stream"} // our build does not link the JSON logger
	for _, match := range regexp.MustCompile(`FLAG: --([\w-]+)=`).FindAllStringSubmatch(out, -1) {
		flags = append(flags, match[1])
	}
	if slices.Sort(flags); !slices.Equal(flags, r.namesByProgram[apiServerPod]) {
		t.Errorf("the real one has the flags\n%v, the simulated one\n%v", flags, r.namesByProgram[apiServerPod])
	}
	_, noEtcd, _ := strings.Cut(out, `"command failed"`)

	for _, line := range []string{
		"--feature-gates=" + strings.Join(defaults, ",") + " --enable-admission-plugins=" + strings.Join(r.namesByProgram["plugin"], ",") + " --event_ttl=1h --profiling=F --max-requests-inflight=0x10",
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
	} {
		args := strings.Fields(line)
		out, err := run(args...), r.checkStartup(apiServerPod, args, nil)
		if err == nil && !strings.HasSuffix(out, noEtcd) || err != nil && !strings.Contains(out, err.Error()) {
			t.Errorf("%.200s: the simulated one says %v, the real one\n%s", line, err, out[max(0, len(out)-1500):])
		}
	}
}
