package realkube

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// programsEnv names a directory with the same programs as bin/kubernetes, for example of another version.
const programsEnv = "TALOS_MANAGER_KUBERNETES"

// Programs returns the directory of etcd, etcdutl and Kubernetes' servers, and the Kubernetes version. If they are
// missing, it skips the test, or fails it in CI. The caller declares the test's tier first.
func Programs(t testing.TB) (dir, version string) {
	t.Helper()
	dir = cmp.Or(os.Getenv(programsEnv), tier.Path("bin/kubernetes"))
	out, err := exec.CommandContext(t.Context(), filepath.Join(dir, "kube-apiserver"), "--version").Output()
	if err != nil {
		tier.Missing(t, "no real Kubernetes: run bash scripts/kubernetes.sh, or set %s: %v", programsEnv, err)
	}
	return dir, strings.TrimSpace(strings.TrimPrefix(string(out), "Kubernetes "))
}
