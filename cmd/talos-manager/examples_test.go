package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

const examplesDir = "../../examples"

// TestExamples runs each example's README on its own files, and checks the simulated nodes.
func TestExamples(t *testing.T) {
	t.Parallel()
	t.Run("cloud", testCloudExample)
	t.Run("bare-metal", testBareMetalExample)
	t.Run("production and ci", testProductionExample)
}

func testCloudExample(t *testing.T) {
	u := startNewUser(t)
	u.expect("export HCLOUD_TOKEN="+u.lab.token, 0)
	u.copyExample("cloud")
	u.runExample("cloud")

	u.expect(`until [ "$(kubectl get nodes -l tier=web | grep -c ' Ready')" = 2 ]; do sleep 1; done`, 0)
	u.expect(`while [ -n "$(talos-manager operation list --state active -o name)" ]; do sleep 1; done`, 0)
	u.expectReadyNodes("prod-control-plane-1", "prod-worker-1", "prod-web-1", "prod-web-2")
	u.expectOrdered(4)
	u.expect("talos-manager plan -f fleet --exit-code", 0)
}

// testCIExample proposes and merges a patch for the two workers of the production example.
func testCIExample(u *newUser) {
	u.copyExample("ci")
	tokens := slices.Compact(regexp.MustCompile(`tm_[\w-]{20,}`).FindAllString(u.runExample("ci"), -1))
	if len(tokens) != 2 {
		u.t.Fatalf("the README created %d tokens, want 2", len(tokens))
	}
	running, _ := app.FindRunning(u.dataDir)
	workflow := strings.NewReplacer(
		"${{ vars.TALOS_MANAGER_URL }}", running.URL,
		"${{ secrets.PLAN_TOKEN }}", tokens[0],
		"${{ secrets.APPLY_TOKEN }}", tokens[1],
	).Replace(readExample(u.t, "ci/workflow.yaml"))

	const setting = "vm.max_map_count"
	const patch = `workers: {patches: [{name: search, patch: {machine: {sysctls: {` + setting + `: "262144"}}}}]}`
	u.expect(`sed -i '/^kind: Cluster$/a `+patch+`' fleet/fleet.yaml`, 0)
	if plan := u.runJob(workflow, "plan"); !strings.Contains(plan, setting) {
		u.t.Errorf("the plan does not show the patch:\n%s", plan)
	}
	u.expectNodesWithConfig(0, setting)
	u.runJob(workflow, "apply")
	u.expectNodesWithConfig(2, setting)
	u.runJob(workflow, "apply") // a merge that changes nothing must also pass
}

func testBareMetalExample(t *testing.T) {
	u := startNewUser(t)
	controlPlane := u.lab.sim.AddDedicated(u.lab.login.User, "cp-1")
	worker := u.lab.sim.AddDedicated(u.lab.login.User, "worker-1")
	u.expect(fmt.Sprintf("export HETZNER_WEBSERVICE_USER='%s' HETZNER_WEBSERVICE_PASSWORD=%s", u.lab.login.User, u.lab.login.Password), 0)
	u.expect(`curl -fsS -u "$HETZNER_WEBSERVICE_USER:$HETZNER_WEBSERVICE_PASSWORD" -d name=prod -d vlan=4000 "$ROBOT_URL/vswitch"`, 0)

	manager := newSimulatedManager(t, u.lab)
	manager.start()
	u.expect("export TALOS_MANAGER_URL="+manager.url+" TALOS_MANAGER_TOKEN="+manager.token, 0)

	u.copyExample("bare-metal")
	for placeholder, value := range map[string]string{
		"203.0.113.10":         controlPlane.IPv4.String(),
		"eui.0000000000000001": controlPlane.Disks[0].WWN,
		"eui.0000000000000002": worker.Disks[0].WWN,
	} {
		u.expect("sed -i s/"+placeholder+"/"+value+"/ fleet/*.yaml", 0)
	}
	u.runExample("bare-metal")

	u.expectReadyNodes("cp-1", "worker-1")
	u.expect("kubectl get nodes -o wide", 0, "10.0.0.2", "10.0.0.3")
	u.expectNodesWithConfig(2, "vlanID: 4000")
	u.expect("talos-manager plan -f fleet --exit-code", 0)
}

func readExample(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(examplesDir, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// copyExample changes to a copy of an example. The shell makes the final copy, so that its user owns the files.
func (u *newUser) copyExample(name string) {
	u.t.Helper()
	source := filepath.Join(u.home, "examples", name)
	if err := os.CopyFS(source, os.DirFS(filepath.Join(examplesDir, name))); err != nil {
		u.t.Fatal(err)
	}
	u.expect("cp -r "+source+" ~ && cd ~/"+name, 0)
}

// runExample types the commands of an example's README, and returns their output.
func (u *newUser) runExample(name string) (output string) {
	u.t.Helper()
	commands, err := parsePage("../examples/"+name+"/README.md", readExample(u.t, name+"/README.md"))
	if err != nil {
		u.t.Fatal(err)
	}
	for _, c := range commands {
		output += u.run(c)
	}
	return output
}

// runJob runs the talos-manager steps of a GitHub Actions job, without a terminal or a saved context.
func (u *newUser) runJob(workflow, job string) (output string) {
	u.t.Helper()
	type step struct {
		Run string
		Env map[string]string
	}
	var parsed struct {
		Env  map[string]string
		Jobs map[string]struct{ Steps []step }
	}
	if err := yaml.Unmarshal([]byte(workflow), &parsed); err != nil {
		u.t.Fatal(err)
	}
	for _, s := range parsed.Jobs[job].Steps {
		if strings.HasPrefix(s.Run, "talos-manager ") {
			output += u.expect(fmt.Sprintf("HOME=$PWD TALOS_MANAGER_URL=%s TALOS_MANAGER_TOKEN=%s bash -ec '%s' </dev/null 2>&1 | cat",
				parsed.Env["TALOS_MANAGER_URL"], s.Env["TALOS_MANAGER_TOKEN"], s.Run), 0)
		}
	}
	return output
}

func (u *newUser) expectNodesWithConfig(want int, text string) {
	u.t.Helper()
	got := 0
	for _, node := range u.lab.sim.Nodes() {
		if configContains(text)(node) {
			got++
		}
	}
	if got != want {
		u.t.Errorf("%d nodes run a machine config with %q, want %d", got, text, want)
	}
}
