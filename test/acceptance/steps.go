package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
)

// appName is the name of the example's Deployment, Service and claim.
const appName = "hello"

func (r *run) test(ctx context.Context) error {
	for _, s := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"create the cluster", func(ctx context.Context) error { return r.up(ctx, "--yes") }},
		{"deploy the application", r.deploy},
		{"read node metrics", r.readMetrics},
		{"reboot the other worker without losing a request", r.rebootOtherWorker},
		{"reboot the application's worker", r.rebootAppWorker},
		{"reboot a control plane", r.rebootControlPlane},
		{"check the firewall", r.checkFirewall},
		{"upgrade Talos", r.upgrade},
	} {
		if err := r.step(ctx, s.name, s.do); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) up(ctx context.Context, mode string) error {
	args := []string{
		"up", r.cluster, "--type", r.serverType, "--location", r.location, "--count", "5",
		"--production", "--cni", r.cni, "--share-token", "--token-stdin", mode,
	}
	if r.upgradeFrom != "" {
		args = append(args, "--talos-version", r.upgradeFrom)
	}
	cmd := r.command(ctx, r.binary, args...)
	cmd.Stdin = strings.NewReader(r.token)
	return r.show(cmd)
}

func (r *run) quote(ctx context.Context) error {
	if err := errors.Join(r.cli(ctx, "--version"), r.up(ctx, "--dry-run")); err != nil {
		return err
	}
	cost, err := r.project.describeAppCost(ctx, r.location)
	r.log.printf("%s", cost)
	return err
}

func (r *run) deploy(ctx context.Context) error {
	if err := r.kubectl(ctx, "apply", "-f", r.manifest); err != nil {
		return err
	}
	uid, err := r.awaitField(ctx, "{.metadata.uid}", "service/"+appName)
	if err != nil {
		return err
	}
	r.project.record(uid)
	if _, err := r.awaitField(ctx, "{.spec.volumeName}", "pvc/"+appName); err != nil {
		return err
	}
	address, err := r.awaitField(ctx, "{.status.loadBalancer.ingress[0].ip}", "service/"+appName)
	if err != nil {
		return err
	}
	port, err := r.awaitField(ctx, "{.spec.ports[0].port}", "service/"+appName)
	if err != nil {
		return err
	}
	r.appURL = "http://" + net.JoinHostPort(address, port)
	return r.awaitApp(ctx)
}

func (r *run) readMetrics(ctx context.Context) error {
	return r.retry(ctx, "node metrics", func(ctx context.Context) error { return r.kubectl(ctx, "top", "nodes") })
}

func (r *run) awaitApp(ctx context.Context) error {
	if _, err := r.awaitField(ctx, "{.status.readyReplicas}", "deployment/"+appName); err != nil {
		return err
	}
	return r.retry(ctx, r.appURL, r.requestApp)
}

func (r *run) requestApp(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.appURL, nil)
	if err != nil {
		return err
	}
	request.Close = true // so that the load balancer chooses a target for each request
	response, err := (&http.Client{Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", r.appURL, response.Status)
	}
	return nil
}

func (r *run) appWorker(ctx context.Context) (string, error) {
	return r.awaitField(ctx, "{.items[0].spec.nodeName}", "pods")
}

func (r *run) reboot(ctx context.Context, node string) error {
	return r.cli(ctx, "server", "reboot", node, "--yes", "--wait")
}

// rebootOtherWorker reboots a node that only forwards requests. It must leave the load balancer first.
func (r *run) rebootOtherWorker(ctx context.Context) error {
	busy, err := r.appWorker(ctx)
	if err != nil {
		return err
	}
	other := r.cluster + "-worker-1"
	if other == busy {
		other = r.cluster + "-worker-2"
	}

	rebooted := make(chan error, 1)
	go func() { rebooted <- r.reboot(ctx, other) }()
	var lost []error
	for sent := 1; ; sent++ {
		if err := r.requestApp(ctx); err != nil {
			lost = append(lost, err)
		}
		select {
		case err := <-rebooted:
			r.log.printf("%d of %d requests failed", len(lost), sent)
			return errors.Join(err, errors.Join(lost[:min(3, len(lost))]...))
		case <-time.After(r.poll):
		}
	}
}

// rebootAppWorker checks that the volume follows its pod to another node.
func (r *run) rebootAppWorker(ctx context.Context) error {
	node, err := r.appWorker(ctx)
	if err != nil {
		return err
	}
	if err := r.reboot(ctx, node); err != nil {
		return err
	}
	return r.awaitHealth(ctx)
}

func (r *run) rebootControlPlane(ctx context.Context) error {
	if err := r.reboot(ctx, r.cluster+"-control-plane-1"); err != nil {
		return err
	}
	return r.awaitHealth(ctx)
}

func (r *run) checkFirewall(ctx context.Context) error {
	if !r.checksFirewall {
		r.log.printf("not tested: -check-firewall is off")
		return nil
	}
	return r.cli(ctx, "firewall", "check", r.cluster)
}

func (r *run) upgrade(ctx context.Context) error {
	if r.upgradeFrom == "" {
		r.log.printf("not tested: pass -upgrade-from")
		return nil
	}
	if err := r.cli(ctx, "cluster", "upgrade", r.cluster, "--yes", "--wait"); err != nil {
		return err
	}
	return r.awaitHealth(ctx)
}

func (r *run) awaitHealth(ctx context.Context) error {
	if err := r.awaitApp(ctx); err != nil {
		return err
	}
	return r.retry(ctx, "a healthy cluster", func(ctx context.Context) error {
		return r.cli(ctx, "cluster", "health", r.cluster)
	})
}

// diagnose adds what a bug report needs.
func (r *run) diagnose(ctx context.Context) {
	r.log.printf("\n=== diagnostics")
	for _, args := range [][]string{
		{r.binary, "operation", "list"},
		{r.binary, "operation", "logs", r.cluster},
		{r.binary, "cluster", "health", r.cluster},
		{r.binary, "addon", "list", r.cluster},
		{"kubectl", "get", "nodes,pods,services,pvc", "--all-namespaces", "-o", "wide"},
		{"kubectl", "get", "events", "--all-namespaces"},
		{"kubectl", "logs", "-n", "kube-system", "deployment/hcloud-cloud-controller-manager", "--tail", "100"},
	} {
		if args[0] == "kubectl" && !r.hasKubeconfig() {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		if err := r.show(r.command(ctx, args[0], args[1:]...)); err != nil {
			r.log.printf("%v", err)
		}
		cancel()
	}
}
