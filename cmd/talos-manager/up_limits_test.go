package main

import (
	"strings"
	"testing"
)

func TestUpTakesOnlyWhatItIsGiven(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "cp-1")
	other := u.lab.sim.AddDedicated(u.lab.login.User, "other")
	up := "HCLOUD_TOKEN=" + u.lab.token + " talos-manager up prod --yes </dev/null"

	// The first token may only read. The second one must not be dropped in its favour.
	u.expect("HCLOUD_TOKEN="+readOnlyToken+" talos-manager up prod --servers all --yes", 10, "is read-only", "talos-manager account rotate")
	u.expect(up+" --servers all", 5, "match none of the manager's accounts", "talos-manager account rotate")
	u.expect("HCLOUD_TOKEN="+u.lab.token+" talos-manager account rotate cloud", 0)
	out := u.expect(up+" --servers all", 0, "cp-1 Ready", "is healthy", "only for a new cluster")
	if strings.Contains(out, "Started a manager") || strings.Count(out, "\n") > 40 {
		t.Errorf("the output is too long:\n%s", out)
	}

	u.expect("echo "+u.lab.login.Password+" | talos-manager account add --name robot --user '"+u.lab.login.User+"' --password-stdin", 0)
	u.expect("HCLOUD_TOKEN="+u.lab.token+" talos-manager up second --servers all --yes", 4, "no unassigned server matches")
	u.expect(up+" --servers other", 6, "the server is in account robot")
	u.expect("talos-manager server assign other --cluster prod", 0)
	u.expect(up+" --disk-policy wipe-all", 0, "Assigned, but not installed: other", "is healthy")
	u.expect("talos-manager up prod --servers other </dev/null", 6, "workers other", "add --yes")
	if other.BootCount() > 1 {
		t.Error("a server restarted that nobody had named")
	}

	u.expect("DATA_DIR=elsewhere talos-manager up", 5, "DATA_DIR is elsewhere")
	u.expect(`talos-manager context add local --password-stdin <`+u.dataDir+`/password --url "$(grep -o 'http://.*' .config/talos-manager/config.yaml)"`, 0)
	u.expect("grep dataDir .config/talos-manager/config.yaml", 0)
}
