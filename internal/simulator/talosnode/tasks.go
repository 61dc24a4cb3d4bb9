package talosnode

import (
	"context"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

func startTaskName(id string) string { return "start" + strings.ToUpper(id[:1]) + id[1:] }

// startEarlyService starts an early service and waits for it. It does not wait for apid, which needs the config first.
func (n *node) startEarlyService(ctx context.Context, d serviceDef) error {
	n.services.start(d)
	if d.id == "apid" {
		return nil
	}
	if !n.services.waitUntil(ctx, func() bool { return n.services.isUp(d.id) }) {
		return ctx.Err()
	}
	return nil
}

// bringUpNetwork sets the node online and syncs its time, in parallel with the initialize sequence.
func (n *node) bringUpNetwork() {
	n.events.publish(&machine.AddressEvent{}, "")
	if !n.sleep(n.ctx, networkTime) {
		return
	}
	n.setOnline()
	n.publishAddressEvent()
	if n.sleep(n.ctx, stepTime) {
		n.mu.Lock()
		n.timeSynced = true
		n.mu.Unlock()
		n.status.refresh()
	}
}

func (n *node) publishAddressEvent() {
	e := &machine.AddressEvent{Hostname: n.hostname()}
	if n.isConfigured() {
		for _, a := range n.addresses() {
			e.Addresses = append(e.Addresses, a.String())
		}
	}
	n.events.publish(e, "")
	n.status.refresh()
}

// mountEphemeral provisions the system volumes, then formats and opens EPHEMERAL.
func (n *node) mountEphemeral(ctx context.Context) error {
	if err := n.awaitSystemVolumes(ctx); err != nil {
		return err
	}
	if err := n.ensureFormatted(ctx, n.config(), ephemeralLabel); err != nil {
		return err
	}
	if err := n.openVolume(ctx, ephemeralLabel, encryptionSpecFor(n.config(), ephemeralLabel)); err != nil {
		return err
	}
	return n.sleepOrErr(ctx, ephemeralTime)
}

// startAllServices returns when every service is up, or fails on timeout. As in Talos, etcd counts as up once Bootstrap was called.
func (n *node) startAllServices(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(n.world.RealDuration(bootTimeout), time.Minute)) // a test needs real time to repair the node, however fast the world runs
	defer cancel()
	if n.net.Load().bootHangs {
		<-ctx.Done()
		return ctx.Err()
	}
	cfg := n.config()
	n.mu.Lock()
	n.startupConfig = cfg
	n.mu.Unlock()
	n.env.Clusters.register(n)
	n.spawn(func() { n.kube.watchNodeStatus(n.ctx) })
	late := n.lateServices()
	for _, d := range late {
		if d.id == "kubelet" {
			n.startKubelet()
		} else {
			n.services.start(d)
		}
	}
	n.status.refresh()
	ok := n.services.waitUntil(ctx, func() bool {
		for _, d := range late {
			if !n.services.isSettled(d.id) && !n.etcd.isBootstrapping(d.id) {
				return false
			}
		}
		return true
	})
	if !ok {
		return ctx.Err()
	}
	return nil
}

// notifyShutdown informs Kubernetes. Talos cordons its node in every sequence that takes it down, except a reboot.
func (n *node) notifyShutdown(cordoned bool) { n.kube.reportShutdown(cordoned) }

func (n *node) drain(ctx context.Context) error {
	if n.kube.nodeName() == "" {
		return nil
	}
	if err := n.kube.awaitCordon(ctx); err != nil {
		return err
	}
	return n.sleepOrErr(ctx, drainTime)
}

// stopAllPods stops the kubelet and its pods.
func (n *node) stopAllPods(ctx context.Context) error {
	if _, ok := n.services.snapshot("kubelet"); !ok {
		return nil
	}
	if err := n.sleepOrErr(ctx, podsStopTime); err != nil {
		return err
	}
	n.services.stop(ctx, "kubelet")
	n.kube.stopPods()
	return ctx.Err()
}

// stopEphemeralServices stops the services that use EPHEMERAL.
func (n *node) stopEphemeralServices(ctx context.Context) error {
	for _, id := range []string{"kubelet", "etcd", "cri"} {
		n.services.stop(ctx, id)
	}
	n.kube.stopPods()
	return ctx.Err()
}

// stopAllServices stops the services and the API: streams end with EOF and the port closes.
func (n *node) stopAllServices(ctx context.Context) error {
	n.api.shutDown()
	n.services.stopAll(ctx)
	return n.sleepOrErr(ctx, stepTime)
}

// haltTask returns a task that ends the boot and blocks until it has ended.
func (n *node) haltTask(kind haltKind) func(context.Context) error {
	return func(ctx context.Context) error {
		n.halt(kind)
		<-n.ctx.Done()
		return n.ctx.Err()
	}
}
