package talosnode

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

const (
	cniVolumes     = "volumes /var/lib, /var/lib/cni, /var/lib/containerd, /var/run, /var/run/lock to be mounted"
	kubeletVolumes = "volumes /var/lib, /var/lib/kubelet, /var/log, /var/log/audit, /var/log/containers, /var/log/pods, " +
		"/var/lib/kubelet/seccomp, /var/lib/kubelet/seccomp/profiles, /var/log/audit/kube, /var/mnt to be mounted"
)

func containerStartMessage(id string) string {
	return "Started task " + id + " (PID %d) for container " + id
}

func processStartMessage(id string, args ...string) string {
	return "Process Process([\"" + strings.Join(append([]string{id}, args...), "\" \"") + "\"]) started with PID %d"
}

func machinedService() serviceDef {
	return serviceDef{id: "machined", startMessage: "Service started as goroutine", firstCheckDelay: stepTime}
}

func goroutineService(id string) serviceDef {
	return serviceDef{id: id, startMessage: "Service started as goroutine", firstCheckDelay: stepTime}
}

func containerdService() serviceDef {
	return serviceDef{id: "containerd", isProcess: true, firstCheckDelay: serviceTime, startMessage: processStartMessage("/bin/containerd",
		"--address", "/system/run/containerd/containerd.sock", "--state", "/system/run/containerd", "--root", "/system/var/lib/containerd")}
}

func udevdService() serviceDef {
	return serviceDef{id: "udevd", isProcess: true, firstCheckDelay: serviceTime, startMessage: processStartMessage("/usr/bin/systemd-udevd", "--resolve-names=never")}
}

func dashboardService() serviceDef {
	return serviceDef{id: "dashboard", isProcess: true, firstCheckDelay: stepTime, startMessage: processStartMessage("/sbin/dashboard")}
}

// apidService serves port 50000. It starts once there is a config or maintenance mode.
func (n *node) apidService() serviceDef {
	return serviceDef{
		id: "apid", isProcess: true, startMessage: containerStartMessage("apid"), firstCheckDelay: serviceTime,
		waitMessage: `Waiting for service "containerd" to be "up", api certificates, config to be ready`,
		wait: func(ctx context.Context, report func(string)) bool {
			if !n.services.waitUntil(ctx, func() bool { return n.services.isUp("containerd") }) {
				return false
			}
			report("Waiting for config to be ready")
			return n.api.waitUntilServable(ctx)
		},
		health: func() error {
			if !n.api.isListening() {
				return errors.New("dial tcp 127.0.0.1:50000: connect: connection refused")
			}
			return nil
		},
		work: n.api.run,
	}
}

func (n *node) criService() serviceDef {
	return serviceDef{
		id: "cri", isProcess: true, firstCheckDelay: serviceTime,
		waitMessage:  "Waiting for " + cniVolumes + ", network",
		startMessage: processStartMessage("/bin/containerd", "--address", "/run/containerd/containerd.sock", "--config", "/etc/cri/containerd.toml"),
	}
}

func (n *node) trustdService() serviceDef {
	return serviceDef{
		id: "trustd", isProcess: true, startMessage: containerStartMessage("trustd"), firstCheckDelay: serviceTime,
		waitMessage: `Waiting for service "containerd" to be "up", time sync, network`,
		wait: func(ctx context.Context, _ func(string)) bool {
			return n.services.waitUntil(ctx, func() bool { return n.services.isUp("containerd") })
		},
	}
}

func (n *node) kubeletService() serviceDef {
	return serviceDef{
		id: "kubelet", isProcess: true, controllable: true, startMessage: containerStartMessage("kubelet"), firstCheckDelay: 2 * serviceTime,
		waitMessage: "Waiting for " + kubeletVolumes + `, service "cri" to be "up", time sync, network`,
		wait:        n.waitForCRI,
		prepare:     n.kube.pullKubeletImage,
		work:        n.kube.runKubelet,
	}
}

// waitForCRI waits for the cri service, as etcd and the kubelet do.
func (n *node) waitForCRI(ctx context.Context, report func(string)) bool {
	if !n.services.isUp("cri") {
		if !n.sleep(ctx, healthRetryInterval) {
			return false
		}
		if !n.services.isUp("cri") {
			report(`Waiting for service "cri" to be "up"`)
		}
	}
	return n.services.waitUntil(ctx, func() bool { return n.services.isUp("cri") })
}

// earlyServices returns the services that start before there is a config.
func (n *node) earlyServices() []serviceDef {
	return []serviceDef{machinedService(), udevdService(), goroutineService("auditd"), goroutineService("syslogd"), n.apidService(), containerdService()}
}

// lateServices returns the services that start once the node is configured.
func (n *node) lateServices() []serviceDef {
	list := []serviceDef{n.criService()}
	if n.isControlPlane() {
		list = append(list, n.trustdService(), n.etcd.definition(nil))
	}
	list = append(list, n.kubeletService())
	return append(list, n.extensionServices()...)
}

func sortServices(list []*machine.ServiceInfo) {
	slices.SortFunc(list, func(a, b *machine.ServiceInfo) int { return strings.Compare(a.GetId(), b.GetId()) })
}
