package web_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestZZ(t *testing.T) {
	l := newLab(t)
	robot, cloud := l.addAccounts(t)
	_ = cloud
	if strings.Contains(os.Getenv("P"), "/prod") {
		l.addInstallingFleet(t, 300)
	} else {
		c, nodes := l.addRunningCluster(t, robot, "demo", 3, 6)
		o := c
		o.TalosVersion, o.KubernetesVersion = "v1.13.9", "v1.36.3"
		must(t, l.store.PatchCluster(t.Context(), c, o))
		l.markOff(t, c, nodes[5])
		must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{{ServerID: nodes[4].ID, Node: nodes[4].Name, Check: fleet.FaultCordon, Reason: "it is cordoned", Since: time.Now()}}, nil, nil))
		l.addRunningCluster(t, robot, "calm", 3, 2)
		l.addRunningCluster(t, robot, "one", 1, 0)
		if strings.Contains(os.Getenv("P"), "/huge") {
			c, nodes := l.addRunningCluster(t, robot, "huge", 3, 420)
			l.markOff(t, c, nodes[5:9]...)
		}
		l.addBigCluster(t)
	}
	out, err := exec.Command("node", append([]string{"/tmp/team/shot.js", l.server.URL, password, "/tmp/w/cluster.shots", os.Getenv("V")}, strings.Fields(os.Getenv("P"))...)...).CombinedOutput()
	t.Log(string(out), err)
}
