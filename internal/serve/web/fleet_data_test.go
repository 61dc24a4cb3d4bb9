package web_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// failedFleetInstalls is the number of failed installs in addInstallingFleet.
const failedFleetInstalls = 8

// addInstallingFleet records a cluster of size servers in mid-install, a small healthy cluster and a few free servers. A third
// of the installs are done, some are running and some failed. The rest wait for the account's restart budget.
func (l *lab) addInstallingFleet(t testing.TB, size int) fleet.Cluster {
	t.Helper()
	ctx := t.Context()
	other, err := l.store.CreateAccount(ctx, fleet.Account{Name: "robot-1", Provider: fleet.HetznerRobot, User: robotUser, Password: robotPassword})
	must(t, err)
	l.addRunningCluster(t, other, "staging", 3, 2)
	account, err := l.store.CreateAccount(ctx, fleet.Account{Name: "robot-2", Provider: fleet.HetznerRobot, User: robotUser, Password: robotPassword})
	must(t, err)
	c, err := l.app.Manager.CreateCluster(ctx, "admin", client.NewCluster{Name: "prod", Endpoint: "https://api.prod.example.com:6443"})
	must(t, err)
	must(t, l.store.MarkBootstrapped(ctx, c.ID, time.Now().Add(-time.Hour)))
	good := fleet.HealthStatus{OK: true, Since: time.Now().Add(-time.Hour)}
	h := fleet.ClusterHealth{API: good, Endpoint: good, Etcd: good}
	places := []string{"FSN1-DC8", "FSN1-DC14", "NBG1-DC3", "HEL1-DC2"}
	all := make([]fleet.Server, size+6)
	for i := range all {
		name := fleetServerName(i)
		if i >= size {
			name = fmt.Sprintf("spare-%d", i-size+1)
		}
		all[i] = fleet.Server{
			ProviderID: fmt.Sprint(2000 + i), Name: name, Product: "AX41-NVMe", Location: places[i%4], Architecture: fleet.AMD64, Status: "ready", Power: fleet.PowerOn,
			IPv4: fmt.Sprintf("10.20.%d.%d", i/250, i%250+1),
		}
	}

	l.storeServers(t, account, all...)
	for i, v := range all[:size] {
		id := l.serverNamed(t, v.Name).ID
		role := fleet.Worker
		if i < 3 {
			role = fleet.ControlPlane
			h.Members = append(h.Members, fleet.EtcdMember{ID: uint64(i + 1), Name: v.Name, Running: true, Leader: i == 1})
		}
		_, err := l.store.Assign(ctx, id, fleet.Assignment{ClusterID: c.ID, Role: role})
		must(t, err)
		l.addFleetInstall(t, c, id, i, size)
	}
	must(t, l.store.SetClusterHealth(ctx, c.ID, h))

	return c
}

func fleetServerName(i int) string {
	if i < 3 {
		return fmt.Sprintf("control-plane-%d", i+1)
	}
	return fmt.Sprintf("worker-%d", i-2)
}

// addFleetInstall records the install of the fleet's i-th server at its current stage.
func (l *lab) addFleetInstall(t testing.TB, c fleet.Cluster, server string, i, size int) {
	t.Helper()
	begun := time.Now().Add(-2*time.Hour + time.Duration(i)*100*time.Millisecond)
	steps := []string{"boot the rescue system", "reach the rescue system", "write the image", "write the image", "boot Talos", "hand over the config", "check the node", "wait for Kubernetes"}
	change, state := workflow.Change{Release: true}, fleet.Installing
	done := 3 + size/3
	stopped := i - done
	switch {
	case i < done:
		change.State, change.Finished, change.Step, state = fleet.Succeeded, ptr(begun.Add(time.Duration(8+i)*time.Minute)), ptr("label the node"), fleet.Ready
	case stopped < 5:
		change.State, change.Finished, change.Step, state = fleet.Failed, ptr(time.Now().Add(-4*time.Minute)), ptr("reach the rescue system"), fleet.Known
		change.Error, change.Hint = ptr("the rescue system did not start after 2 resets"), ptr("look at the server's screen, by KVM console, then retry")
	case stopped < 7:
		change.State, change.Question, change.Step, state = fleet.Asking, chooseDiskQuestion(), ptr("choose the disk"), fleet.Known
	case stopped < failedFleetInstalls:
		change.State, change.Finished, change.Step, state = fleet.Failed, ptr(time.Now().Add(-9*time.Minute)), ptr("write the image"), fleet.Broken
		change.Error, change.Hint = ptr("write the image: nvme0n1: input/output error"), ptr("have Hetzner replace the disk, then retry")
	case stopped < failedFleetInstalls+size*14/100:
		step := steps[i%len(steps)]
		change.State, change.Step, change.WaitUntil = fleet.Waiting, ptr(step), ptr(time.Now())
		change.WaitingFor = ptr("the machine")
		if step == "write the image" {
			change.WaitingFor, change.Done, change.Total, change.Unit = ptr("the image to be written"), ptr(int64(i)*2e6), ptr(int64(1e9)), ptr("bytes")
		}
	default:
		change.State, change.Step, state = fleet.Waiting, ptr("boot the rescue system"), fleet.Known
		change.WaitingFor, change.WaitUntil = ptr("the rate limit to reset"), ptr(time.Now().Add(40*time.Minute))
	}

	op := fleet.Operation{ID: fleet.NewID(), Kind: "server.install", ServerID: server, ClusterID: c.ID, Actor: "admin", State: fleet.Pending, CreatedAt: begun}
	must(t, l.store.CreateOperation(t.Context(), op, []byte("{}")))
	l.updateOperation(t, op.ID, change)
	if state != fleet.Known {
		must(t, l.store.SetState(t.Context(), server, fleet.Known, state))
	}
}
