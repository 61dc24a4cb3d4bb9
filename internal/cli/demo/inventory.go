package demo

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A Robot account allows 50 resets per hour, a Cloud project 3600 calls. Larger demos spread their servers over several
// accounts, as a real user would.
const (
	serversPerRobotAccount = 30
	serversPerCloudProject = 100
)

// inventory lists the simulated accounts and servers.
type inventory struct {
	logins   []hetzner.Login
	tokens   []string
	machines []*world.Machine
}

// startSimulator starts a simulator with the demo's servers. Two in five are dedicated.
func startSimulator(o Options) (*simulator.Simulator, *inventory, error) {
	dedicated := max(1, o.Servers*2/5)
	cloud := o.Servers - dedicated
	inv := &inventory{}
	for i := range (dedicated + serversPerRobotAccount - 1) / serversPerRobotAccount {
		inv.logins = append(inv.logins, hetzner.Login{User: fmt.Sprintf("#ws+demo%04d", i+1), Password: fmt.Sprintf("demo-password-%d", i+1)})
	}

	for i := range (cloud + serversPerCloudProject - 1) / serversPerCloudProject {
		inv.tokens = append(inv.tokens, hetzner.Token(fmt.Sprintf("demo %d", i+1)))
	}
	simOpts := simulator.Options{
		World:         world.Options{Speed: o.Speed, Seed: o.FaultSeed, Expose: o.Expose, Unprivileged: os.Geteuid() != 0, WallClock: true},
		Robot:         hetzner.RobotOptions{Logins: inv.logins},
		Rescue:        rescuehost.Options{},
		SkipFirstBoot: true,
	}
	for _, token := range inv.tokens {
		simOpts.Cloud.Projects = append(simOpts.Cloud.Projects, hetzner.Project{Token: token})
	}

	sim, err := simulator.New(simOpts)
	if err != nil {
		return nil, nil, err
	}
	dedicatedAdded, cloudAdded := 0, 0
	for i, name := range serverNames(o.Servers) {
		if cloudAdded >= cloud || dedicatedAdded < dedicated && i%5%3 == 0 { // the first and the fourth of every five
			if strings.HasPrefix(name, "worker") {
				name += ".example.com" // a common naming style at Robot
			}
			inv.machines = append(inv.machines, sim.AddDedicated(inv.logins[dedicatedAdded/serversPerRobotAccount].User, name))
			dedicatedAdded++
			continue
		}
		inv.machines = append(inv.machines, sim.AddCloud(inv.tokens[cloudAdded/serversPerCloudProject], name))
		cloudAdded++
	}
	if len(inv.tokens) > 0 {
		sim.Cloud.AddLoadBalancer(inv.tokens[0], "api", sim.Cloud.AddNetwork(inv.tokens[0], "lan", "eu-central"), 6443)
	}

	if o.FaultSeed != 0 {
		inv.injectFaults(o.FaultSeed)
	}
	return sim, inv, nil
}

// serverNames returns n names: the control planes first, then the workers.
func serverNames(n int) []string {
	planes := controlPlaneCount(n)
	var out []string
	for i := range n {
		if i < planes {
			out = append(out, fmt.Sprintf("control-plane-%d", i+1))
		} else {
			out = append(out, fmt.Sprintf("worker-%d", i+1-planes))
		}
	}
	return out
}

func controlPlaneCount(servers int) int {
	if servers < 3 {
		return 1
	}
	return 3
}

// injectFaults gives about every second server a fault that an install must survive without help.
func (inv *inventory) injectFaults(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 2))
	faults := []func(*world.Faults){
		func(f *world.Faults) { f.RescueBootTime = 330 * 1e9 },
		func(f *world.Faults) { f.SSHDrops = 1 + r.IntN(2) },
		func(f *world.Faults) { f.RescueBootSkipped = 1 },
		func(f *world.Faults) { f.ResetIgnored = 1 },
	}
	for _, m := range inv.machines {
		if r.IntN(2) == 0 {
			m.SetFaults(faults[r.IntN(len(faults))])
		}
	}
}
