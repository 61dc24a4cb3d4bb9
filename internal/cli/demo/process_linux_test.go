package demo

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/simulator"
)

// startManagerProcess runs the binary as a separate process against a simulated Hetzner on real sockets. The caller must call s.stop.
func startManagerProcess(b *testing.B, binary string, o Options) (s *runner, pid int) {
	b.Helper()
	o = o.withDefaults()
	o.Expose = true
	sim, world, err := startSimulator(o)
	if err != nil {
		b.Fatal(err)
	}
	s, pid = serveOnSimulator(b, binary, o, sim, world)
	stopManager := s.stop
	s.stop = func() {
		stopManager()
		sim.Close()
	}
	return s, pid
}

// serveOnSimulator is like startManagerProcess with a simulator that runs already. s.stop ends only the manager.
func serveOnSimulator(b *testing.B, binary string, o Options, sim *simulator.Simulator, world *inventory, env ...string) (s *runner, pid int) {
	b.Helper()
	listen := freeport.Address(b)
	s = &runner{opts: o, inventory: world, sim: sim, url: "http://" + listen, password: "only for figures", startedAt: time.Now()}
	run := exec.Command(binary, "serve")
	run.Env = append(os.Environ(), "LISTEN="+listen, "HOST="+s.url, "DATA_DIR="+filepath.Join(o.Dir, "data"), "BASIC_AUTH_PASSWORD="+s.password,
		"ROBOT_URL="+sim.ExposedRobotURL(), "HCLOUD_ENDPOINT="+sim.ExposedCloudURL(), "FACTORY_URL="+sim.ExposedFactoryURL(),
		"CHART_MIRROR="+sim.ExposedChartsURL(),
		fmt.Sprintf("RESCUE_SSH_PORT=%d", sim.SSHPort()), fmt.Sprintf("PACE=%g", o.Speed),
		fmt.Sprint("NODE_TIMEOUT=", probe.MaxTimeout))
	run.Env = append(run.Env, env...)
	err := run.Start()
	if err != nil {
		b.Fatal(err)
	}
	s.stop = func() {
		run.Process.Kill()
		run.Wait()
	}
	for err = s.getPage(b.Context(), "/healthz"); err != nil && time.Since(s.startedAt) < 20*time.Second; err = s.getPage(b.Context(), "/healthz") {
		time.Sleep(10 * time.Millisecond)
	}
	if err == nil {
		err = s.createTokenClient(b.Context())
	}
	if err != nil {
		s.stop()
		b.Fatal(err)
	}
	return s, run.Process.Pid
}

func (r *runner) getPage(ctx context.Context, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url+path, nil)
	if err != nil {
		return err
	}
	req.SetBasicAuth("admin", r.password)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
