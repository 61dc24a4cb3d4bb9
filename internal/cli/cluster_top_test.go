package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// cmdSample implements "sample SERVER CORES AGE" and "sample off". The server becomes a node with four cores.
// The more of them it uses, the less memory it uses.
func cmdSample(ts *testscript.TestScript, _ bool, args []string) {
	ctx, db := context.Background(), ts.Value("app").(*app.App).Store
	if args[0] == "off" {
		db.SetSampleInterval(0)
		return
	}
	db.SetSampleInterval(time.Minute)
	s, err := db.Server(ctx, args[0])
	ts.Check(err)
	cores, err := strconv.ParseFloat(args[1], 64)
	ts.Check(err)
	age, err := time.ParseDuration(args[2])
	ts.Check(err)

	if !s.IsNode() {
		ts.Check(db.SetState(ctx, s.ID, s.State, fleet.Ready))
	}
	u := client.Usage{
		CPU:    client.ResourceUsage{Used: &cores, Requested: new(2.0), Capacity: new(4.0)},
		Memory: client.ResourceUsage{Used: new((4 - cores) * (1 << 30)), Capacity: new(10.0 * (1 << 30))},
		Disk:   client.ResourceUsage{Used: new(4e9), Capacity: new(80e9)},
		Pods:   new(7),
	}
	ts.Check(db.SaveUsage(ctx, s.Assignment.ClusterID, time.Now().Add(-age), map[string]usage.Sample{s.ID: {Usage: u}}))
}
