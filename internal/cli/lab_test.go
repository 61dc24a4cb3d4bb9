package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const password = "correct horse"

// sharedSecrets is one secrets bundle for all scripts.
var sharedSecrets = sync.OnceValues(func() ([]byte, error) { return machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Now()) })

// setup gives a script a manager on a simulated Hetzner with two Cloud and two dedicated servers, plus a user's files and
// variables. The engine only runs in scripts named live-…; the others use the command "journal".
func setup(env *testscript.Env) error {
	isLive := strings.HasPrefix(filepath.Base(env.WorkDir), "script-live-")
	if isLive {
		tier.Integration(env.T().(testing.TB), tier.Slow)
	}
	if filepath.Base(env.WorkDir) == "script-operation" { // it runs script(1) of util-linux
		tier.Integration(env.T().(testing.TB), tier.Tools)
	}
	cloud := hetzner.Token("cli")
	sim, err := simulator.New(simulator.Options{
		World: world.Options{Speed: 50, WallClock: true},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{{User: "#ws+cli", Password: "secret"}}},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: cloud}}},
	})
	if err != nil {
		return err
	}

	env.Defer(sim.Close)
	for _, name := range []string{"cp-1", "worker-1"} {
		sim.AddCloud(cloud, name)
		sim.AddDedicated("#ws+cli", "metal-"+name)
	}
	sim.Cloud.AddLoadBalancer(cloud, "api", sim.Cloud.AddNetwork(cloud, "lan", "eu-central"), 6443)

	a, err := newTestApp(env.Defer, sim)
	if err != nil {
		return err
	}
	server := httptest.NewServer(httpd.WithBrowserSecurity(checkCommandRights(a.Handler)))
	env.Defer(server.Close)
	env.Defer(server.CloseClientConnections)

	if isLive {
		if err := a.Engine.Start(context.Background()); err != nil {
			return err
		}
		env.Defer(func() { a.Engine.Stop(context.Background()) })
	}

	secrets, err := sharedSecrets()
	if err != nil {
		return err
	}
	for name, text := range map[string]string{"secrets.yaml": string(secrets), "password": password, "cloud-token": cloud, "robot-password": "secret\n"} {
		if err := os.WriteFile(filepath.Join(env.WorkDir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}

	_, token, err := a.Access.NewToken(context.Background(), "admin", "script", time.Time{})
	if err != nil {
		return err
	}
	env.Values["app"] = a
	env.Values["sim"] = sim
	const nobody = "http://127.0.0.1:1" // a manager that a script starts calls no real service and needs no fixed port
	env.Vars = append(env.Vars, "LISTEN=127.0.0.1:0", "ROBOT_URL="+nobody, "HCLOUD_ENDPOINT="+nobody, "FACTORY_URL="+nobody,
		"CHART_MIRROR="+nobody)

	// With the race detector, the program would sleep a second before each exit.
	env.Vars = append(env.Vars, "GORACE=atexit_sleep_ms=0", "HOME="+env.WorkDir, "XDG_CONFIG_HOME=", "TALOS_MANAGER_URL="+server.URL, "TALOS_MANAGER_TOKEN="+token,
		"MANAGER="+server.URL, "HOST_="+server.Listener.Addr().String(), "ALIAS="+strings.Replace(server.URL, "127.0.0.1", "localhost", 1), "TOKEN="+token, "SECRETS=@secrets.yaml", "TZ=UTC")
	return useWorkerPool(env)
}

// newTestApp builds a manager for a simulated world. It passes its teardown functions to cleanup.
func newTestApp(cleanup func(func()), sim *simulator.Simulator) (*app.App, error) {
	dir, err := os.MkdirTemp("", "cli")
	if err != nil {
		return nil, err
	}
	cleanup(func() { os.RemoveAll(dir) })
	if err := storetest.InitDataDir(dir); err != nil {
		return nil, err
	}
	settings, err := app.Read(map[string]string{
		"data-dir": dir, "password": password, "host": "https://manager.example.com", "node-logs-listen": "127.0.0.1:0", "node-logs-from": "127.0.0.1", "mirror-listen": "127.0.0.1:0",
		"cloud-url": sim.CloudURL(), "robot-url": sim.RobotURL(), "factory-url": sim.FactoryURL(), "pace": "50",
		"chart-mirror": simulator.ChartsURL, "node-timeout": probe.MaxTimeout.String(),
	}, func(string) string { return "" }, "")
	if err != nil {
		return nil, err
	}
	a, err := app.New(context.Background(), settings, app.Options{
		Version: "v1.2.3", Dial: sim.Dial, QuickSecrets: true,
		Engine: workflow.Options{PollInterval: 50 * time.Millisecond, Backoff: 50 * time.Millisecond, MinTimeout: minPacedTimeout},
	})
	if err != nil {
		return nil, err
	}
	cleanup(func() { a.Close() })
	return a, nil
}

// commands returns the custom commands that scripts can use.
func commands() map[string]func(*testscript.TestScript, bool, []string) {
	return map[string]func(*testscript.TestScript, bool, []string){
		"exits":      cmdExits,
		"eventually": cmdEventually,
		"talosctl":   cmdTalosctl,
		"registry":   cmdStartRegistry,
		"nodelogs":   cmdSendNodeLogs,
		"disks":      cmdServeKMS,
		"flatkey":    cmdFlatSSHKey,
		"unzip":      cmdUnzip,
		"receives":   cmdReceiveLogs,
		"field":      cmdJSONField,
		"journal":    cmdJournal,
		"plug":       cmdPowerOn,
		"forgotten":  cmdForgetOrder,
		"sample":     cmdSample,
		"checkup":    cmdCheckUp,
		"compare":    cmdCompareConfigs,
		"port":       cmdFreePort,
		"await":      cmdAwaitURL,
		"mode":       cmdCheckMode,
		"meanwhile":  cmdMeanwhile,
		"until":      cmdUntil,
		"types":      cmdTypeAtTerminal,
		"kinds":      cmdCheckKinds,
		"lists":      cmdCheckLists,
		"tries":      cmdBeginTrial,
		"volume":     cmdVolume,
		"admin":      cmdAddAdministrator,
		"railsdb":    cmdWriteRailsFile,
	}
}

// cmdTalosctl implements "talosctl VERSION CONFIG TALOSCONFIG MACHINE… [CONFIG MACHINE…]". It creates a cluster without the
// manager: control planes, then optionally workers. All have their configs when it returns.
func cmdTalosctl(ts *testscript.TestScript, _ bool, args []string) {
	sim := ts.Value("sim").(*simulator.Simulator)
	e := simulator.ExternalCluster{TalosVersion: args[0], ControlPlaneConfig: []byte(ts.ReadFile(args[1])), Talosconfig: []byte(ts.ReadFile(args[2]))}
	to := &e.ControlPlanes
	for _, name := range args[3:] {
		if strings.HasSuffix(name, ".yaml") {
			e.WorkerConfig, to = []byte(ts.ReadFile(name)), &e.Workers
			continue
		}
		machines := sim.World.Machines()
		*to = append(*to, machines[slices.IndexFunc(machines, func(m *world.Machine) bool { return m.Name == name })])
	}

	ts.Check(sim.CreateExternalCluster(context.Background(), e))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, m := range slices.Concat(e.ControlPlanes, e.Workers) {
		ts.Check(wait.Until(ctx, m.Name+" to have its config", 20*time.Millisecond, func(ctx context.Context) (bool, error) {
			_, configured, _ := talos.FetchFingerprint(ctx, m.IPv4.String(), sim.Dial)
			return configured, nil
		}))
	}
}

// cmdPowerOn implements "plug MACHINE". It powers a machine on without the manager and waits until its Talos responds.
func cmdPowerOn(ts *testscript.TestScript, _ bool, args []string) {
	sim := ts.Value("sim").(*simulator.Simulator)
	machines := sim.World.Machines()
	m := machines[slices.IndexFunc(machines, func(m *world.Machine) bool { return m.Name == args[0] })]
	m.PowerOn()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	ts.Check(wait.Until(ctx, m.Name+" to answer", 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, configured, _ := talos.FetchFingerprint(ctx, m.IPv4.String(), sim.Dial)
		return configured, nil
	}))
}

// cmdCheckUp runs the manager's periodic cluster check once.
// It first lets Kubernetes notice the nodes that are off, or the result would depend on the test's speed.
func cmdCheckUp(ts *testscript.TestScript, _ bool, _ []string) {
	a, sim := ts.Value("app").(*app.App), ts.Value("sim").(*simulator.Simulator)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, err := a.Store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates})
	ts.Check(err)
	for _, s := range nodes {
		isOff := func(m *world.Machine) bool { return m.Name == s.Name && !m.IsOn() }
		if !slices.ContainsFunc(sim.World.Machines(), isOff) {
			continue
		}
		ts.Check(wait.Until(ctx, s.Name+" to be NotReady", 50*time.Millisecond, func(ctx context.Context) (bool, error) {
			k, err := a.Operations.Kubernetes(ctx, s.Assignment.ClusterID)
			if err != nil {
				return false, err
			}
			defer k.Close()
			node, err := k.Node(ctx, s.Hostname())
			return err != nil || !node.Ready, nil // the API may be down with the node
		}))
	}
	ts.Check(a.Reconciler.CheckClusters(context.Background()))
}

// cmdCompareConfigs runs the manager's periodic comparison of nodes with their settings once.
func cmdCompareConfigs(ts *testscript.TestScript, _ bool, _ []string) {
	ts.Check(ts.Value("app").(*app.App).Reconciler.CompareConfigs(context.Background()))
}

// cmdEventually implements "eventually COMMAND…", which repeats a command until it succeeds.
func cmdEventually(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	ts.Check(wait.Until(ctx, strings.Join(args, " "), 100*time.Millisecond, func(context.Context) (bool, error) {
		return ts.Exec(args[0], args[1:]...) == nil, nil
	}))
}

// cmdBeginTrial implements "tries SERVER". It records a one-hour trial of a patch, because a simulated node's real trial ends
// too soon to observe.
func cmdBeginTrial(ts *testscript.TestScript, _ bool, args []string) {
	a := ts.Value("app").(*app.App)
	s, err := a.Store.Server(context.Background(), args[0])
	ts.Check(err)
	ts.Check(a.Operations.RecordTrial(context.Background(), s.ID, operation.Trial{Until: time.Now().Add(time.Hour), Patch: "swap", Layer: "cluster/prod"}))
}

// cmdExits implements "exits CODE COMMAND…", which runs a command and checks its exit code.
func cmdExits(ts *testscript.TestScript, _ bool, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if err != nil {
		code = -1
		if _, text, ok := strings.Cut(err.Error(), "exit status "); ok {
			code, _ = strconv.Atoi(text)
		}
	}
	if strconv.Itoa(code) != args[0] {
		ts.Fatalf("exit code %d (%v), want %s", code, err, args[0])
	}
}

// cmdJSONField implements "field NAME PATH", which sets a variable to a field of the JSON that was printed last: items.0.id.
func cmdJSONField(ts *testscript.TestScript, _ bool, args []string) {
	var v any
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &v))
	for part := range strings.SplitSeq(args[1], ".") {
		switch node := v.(type) {
		case map[string]any:
			v = node[part]
		case []any:
			i, err := strconv.Atoi(part)
			ts.Check(err)
			if i >= len(node) {
				ts.Fatalf("there is no item %d in %s", i, ts.ReadFile("stdout"))
			}
			v = node[i]
		}
	}
	text, ok := v.(string)
	if !ok {
		ts.Fatalf("%s is no text in %s", args[1], ts.ReadFile("stdout"))
	}
	ts.Setenv(args[0], text)
}

// cmdJournal implements "journal log|ask|fail|succeed OPERATION TEXT [STEP]", which simulates a step.
func cmdJournal(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(simulateStep(ts.Value("app").(*app.App), args[0], args[1], args[2:]...))
}

// simulateStep writes to the journal as a step would. words are a text and, optionally, the step's name.
func simulateStep(a *app.App, action, operation string, words ...string) error {
	ctx := context.Background()
	claim, err := a.Store.ClaimOperation(ctx, operation, "script", time.Now(), time.Minute)
	if err != nil {
		return err
	}

	now, text := time.Now(), words[0]
	step := "reach the rescue system"
	if len(words) > 1 {
		step = words[1]
	}

	change := workflow.Change{
		Release: true, State: fleet.Waiting, WaitUntil: &now, Step: &step,
		Steps: []fleet.OperationStep{{Name: step, State: fleet.Running, Attempts: 1, StartedAt: now}},
	}
	switch action {
	case "log":
		change.Log = []fleet.LogLine{{At: now, Step: step, Level: "info", Text: text}}
		change.WaitingFor = &text
	case "ask":
		change.State, change.Question = fleet.Asking, &fleet.Question{Text: text, Title: text}
		change.Log = []fleet.LogLine{{At: now, Step: step, Level: "info", Text: "asking: " + text}} // as the engine does
		if _, answer, ok := strings.Cut(text, " answer "); ok {
			change.Question.Answers = []string{answer}
		}
	case "fail":
		hint := "do better: talos-manager server ssh cp-1"
		change.Cause = fleet.Cause{Code: fleet.CodeRescueUnreachable, Remedies: []fleet.Remedy{fleet.Command("server ssh", "cp-1")}}
		change.State, change.Error, change.Hint, change.Finished = fleet.Failed, &text, &hint, &now
		change.Log = []fleet.LogLine{{At: now, Step: step, Level: "error", Text: text}}
	case "succeed":
		change.State, change.Finished = fleet.Succeeded, &now
	default:
		return fmt.Errorf("what is %s?", action)
	}

	return a.Store.WriteOperation(ctx, operation, claim.Revision, change)
}

// cmdFreePort implements "port NAME", which sets a variable to a free port.
func cmdFreePort(ts *testscript.TestScript, _ bool, args []string) {
	address, release, err := freeport.Reserve()
	ts.Check(err)
	ts.Defer(release)
	_, p, err := net.SplitHostPort(address)
	ts.Check(err)
	ts.Setenv(args[0], p)
}

// cmdAwaitURL implements "await URL", which waits until the URL responds with 200.
func cmdAwaitURL(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	ts.Check(wait.Until(ctx, args[0]+" to answer", 20*time.Millisecond, func(context.Context) (bool, error) {
		resp, err := http.Get(args[0])
		if err != nil {
			return false, nil
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK, nil
	}))
}

// cmdCheckMode implements "mode PERMISSIONS FILE…".
func cmdCheckMode(ts *testscript.TestScript, _ bool, args []string) {
	for _, file := range args[1:] {
		info, err := os.Stat(ts.MkAbs(file))
		ts.Check(err)
		if got := strconv.FormatInt(int64(info.Mode().Perm()), 8); got != args[0] {
			ts.Fatalf("%s has the mode %s, want %s", file, got, args[0])
		}
	}
}

// cmdUntil implements "until SERVER active|differs". It waits until the server has an active operation, or its node is known
// to run another config than the settings produce.
func cmdUntil(ts *testscript.TestScript, _ bool, args []string) {
	a := ts.Value("app").(*app.App)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	s, err := a.Store.Server(ctx, args[0])
	ts.Check(err)
	ts.Check(wait.Until(ctx, "an active operation of "+args[0], 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		if args[1] == "differs" {
			s, err = a.Store.Server(ctx, s.ID)
			if err != nil {
				return false, err
			}
			return s.DriftedFields > 0, a.Reconciler.CompareConfigs(ctx)
		}
		all, err := a.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true})
		return len(all) > 0, err
	}))
}

// cmdCheckKinds checks that filters and completion know every kind of operation.
func cmdCheckKinds(ts *testscript.TestScript, _ bool, _ []string) {
	for _, k := range ts.Value("app").(*app.App).Operations.Kinds() {
		if !slices.Contains(verb.Kinds(), k.Name) {
			ts.Fatalf("--kind does not know %s", k.Name)
		}
	}
}
