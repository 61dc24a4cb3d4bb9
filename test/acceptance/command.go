package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// inherited lists the only variables that commands get. The second row points them at a simulator.
var inherited = []string{
	"PATH", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "NODE_TIMEOUT",
	"HCLOUD_ENDPOINT", "ROBOT_URL", "FACTORY_URL", "CHART_MIRROR", "RESCUE_SSH_PORT", "PACE",
}

func (r *run) dataDir() string    { return filepath.Join(r.home, "data") }
func (r *run) kubeconfig() string { return filepath.Join(r.home, "kubeconfig") }

// hasKubeconfig reports whether kubectl has a cluster. Without one, it would call localhost:8080.
func (r *run) hasKubeconfig() bool {
	_, err := os.Stat(r.kubeconfig())
	return err == nil
}

func (r *run) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"HOME=" + r.home, "DATA_DIR=" + r.dataDir(), "KUBECONFIG=" + r.kubeconfig()}
	for _, name := range inherited {
		if value, ok := os.LookupEnv(name); ok {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	return cmd
}

// show runs a command, and adds its output to the report.
func (r *run) show(cmd *exec.Cmd) error {
	r.log.printf("$ %s %s", filepath.Base(cmd.Path), strings.Join(cmd.Args[1:], " "))
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		r.log.printf("%s", lines.Text())
	}
	return cmd.Wait()
}

func (r *run) cli(ctx context.Context, args ...string) error {
	return r.show(r.command(ctx, r.binary, args...))
}

func (r *run) kubectl(ctx context.Context, args ...string) error {
	return r.show(r.command(ctx, "kubectl", args...))
}

// awaitField returns a field of Kubernetes objects as soon as it is set. args select them, as for kubectl get.
func (r *run) awaitField(ctx context.Context, jsonPath string, args ...string) (value string, err error) {
	err = r.retry(ctx, jsonPath+" of "+args[0], func(ctx context.Context) error {
		out, err := r.command(ctx, "kubectl", append([]string{"get", "-o", "jsonpath=" + jsonPath}, args...)...).Output()
		if value = string(out); err == nil && value == "" {
			return fmt.Errorf("%s is not set", jsonPath)
		}
		return err
	})
	return value, err
}

// retry calls try until it succeeds. If the time runs out, the error includes the last failure.
func (r *run) retry(ctx context.Context, what string, try func(context.Context) error) error {
	var last error
	err := wait.Until(ctx, what, 5*r.poll, func(ctx context.Context) (bool, error) {
		last = try(ctx)
		return last == nil, nil
	})
	if err != nil && last != nil {
		return fmt.Errorf("%w: %w", err, last)
	}
	return err
}

// step runs do within the time limit, and reports its result.
func (r *run) step(ctx context.Context, name string, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	r.log.printf("\n=== %s", name)
	began := time.Now()
	err := do(ctx)
	took := time.Since(began).Round(time.Second)
	if err != nil {
		r.log.printf("--- FAIL: %s (%s): %v", name, took, err)
		return fmt.Errorf("%s: %w", name, err)
	}
	r.log.printf("--- PASS: %s (%s)", name, took)
	return nil
}
