package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Talos volumes whose encryption follows the settings.
const (
	ephemeralVolume = "EPHEMERAL"
	stateVolume     = "STATE"
)

// encryptPlan describes a node's disk encryption and the changes needed to match its settings.
type encryptPlan struct {
	patches.NodeDiff
	running          []byte // the config that it runs and boots with, secrets included
	volumes          []talos.Volume
	volumeStatus     map[string]diff.VolumeStatus
	changes          []diff.EncryptionChange
	bootedWithConfig bool // the config was not applied after the boot
	hasTPM           bool
	configSource     string // where it fetches its first config, by its kernel arguments; "" if it waits for one
}

// planEncryption inspects a node's disks. It changes nothing.
func (o *Operations) planEncryption(ctx context.Context, req operation.Request) (plan encryptPlan, err error) {
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return plan, err
	}
	defer node.Close()
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()
	b, err := node.BootInfo(ctx)
	if err != nil {
		return plan, err
	}
	plan.configSource = configSourceOf(b.KernelArgs)
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return plan, err
	}
	if same, err := patches.Equivalent(running, persistent); err != nil || !same {
		return plan, fleet.Errorf(fleet.Refused, "node %s would boot with a different machine config than it runs: one is staged or in try mode", req.Server.Hostname()).
			WithHint("try mode ends after a minute. If the error persists, reboot the node: %s", fleet.Command("server reboot", req.Server.Ref()))
	}
	plan.running = running
	if plan.bootedWithConfig, err = node.RunsBootConfig(ctx); err != nil {
		return plan, err
	}
	if plan.volumes, err = node.Volumes(ctx); err != nil {
		return plan, err
	}
	if plan.hasTPM, err = node.HasTPM(ctx); err != nil {
		return plan, err
	}

	if plan.NodeDiff, err = o.layers.DiffNode(ctx, req.Server, running, b.Tag); err != nil {
		return plan, err
	}
	plan.volumeStatus = map[string]diff.VolumeStatus{}
	for _, v := range plan.volumes {
		plan.volumeStatus[v.Name] = diff.VolumeStatus{Reported: v.HasStatus, Encrypted: v.Encrypted, Slot: v.KeySlot, KeysInSync: len(v.KeySyncErrors) == 0}
	}
	plan.changes, err = diff.PlanEncryption(plan.running, plan.WantedWithEncryption, plan.volumeStatus)
	return plan, plan.RedactError(err)
}

// configSourceOf returns where a Talos without a machine config fetches one.
func configSourceOf(kernelArgs []string) string {
	platform, source := "", ""
	for _, a := range kernelArgs {
		if v, ok := strings.CutPrefix(a, "talos.platform="); ok {
			platform = v
		}
		if v, ok := strings.CutPrefix(a, "talos.config="); ok && v != "none" {
			source = v
		}
	}
	if platform != "metal" {
		return "the platform " + platform
	}
	return source
}

func (plan *encryptPlan) volumesToRecreate() (names []string) {
	for _, c := range plan.changes {
		if c.RecreateReason != "" {
			names = append(names, c.Volume)
		}
	}
	return append(names, lockedOutVolumes(names, plan.volumes)...)
}

// countKeyChanges returns how many times the node must get new keys.
func (plan *encryptPlan) countKeyChanges() (n int) {
	for _, c := range plan.changes {
		n = max(n, c.KeyChanges)
	}
	return n
}

// hasKeysOnDisk reports whether the config's keys are certain to be on the disks. Talos writes them at boot; on STATE it writes
// the keys that it knew before reading its config.
func (plan *encryptPlan) hasKeysOnDisk() bool {
	return plan.bootedWithConfig && !slices.ContainsFunc(plan.changes, func(c diff.EncryptionChange) bool { return c.Volume == stateVolume && c.KeyChanges > 0 })
}

// keyErrors returns Talos' errors about keys that it could not write to a disk.
func (plan *encryptPlan) keyErrors() string {
	var all []string
	for _, v := range plan.volumes {
		for _, why := range v.KeySyncErrors {
			all = append(all, v.Name+": "+plan.RedactError(fmt.Errorf("%s", why)).Error())
		}
	}
	return strings.Join(all, "; ")
}

func (plan *encryptPlan) describe() string {
	var text []string
	for _, group := range groupDiskChanges(plan.changes) {
		text = append(text, fleet.AsSentence(describeDiskChange(group...)))
	}
	for _, v := range plan.volumesToRecreate() {
		if !slices.ContainsFunc(plan.changes, func(c diff.EncryptionChange) bool { return c.Volume == v }) {
			text = append(text, fmt.Sprintf("Volume %s is deleted as well: its key is on STATE.", v))
		}
	}
	return strings.Join(text, " ")
}

// checkEncryptPlan refuses disks that the node could not open, and the deletion of the last copy of etcd.
func (o *Operations) checkEncryptPlan(ctx context.Context, req operation.Request, plan encryptPlan) error {
	s := req.Server
	for _, c := range plan.changes {
		keys := strings.Split(c.NewKeys, ", ")
		only := func(kind string) bool {
			return !slices.ContainsFunc(keys, func(k string) bool { return !strings.HasPrefix(k, kind+" ") })
		}
		if strings.Contains(c.NewKeys, "nodeID") {
			if err := fleet.CheckUUID(s.Ref(), s.NodeUUID()); err != nil {
				return err
			}
		}
		if strings.Contains(c.NewKeys, "tpm") && !plan.hasTPM && (c.RecreateReason != "" || only("tpm")) { // a volume is created with all its keys or not at all
			return fleet.Errorf(fleet.Refused, "volume %s of node %s cannot be encrypted: its config requires a tpm key, but the server has no TPM", c.Volume, s.Hostname()).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("choose another key type. See which patch sets it: %s", fleet.Command("machine-config explain", s.Ref()))
		}
	}

	recreated := plan.volumesToRecreate()
	if err := checkNoUserVolumeLost(s, recreated, plan.volumes); err != nil {
		return err
	}
	if slices.Contains(recreated, stateVolume) {
		if err := o.checkStateDeletable(req, plan); err != nil {
			return err
		}
	}
	if includesEtcdVolume(recreated, plan.volumes) && operation.HasVote(req) {
		others, err := o.otherControlPlanes(ctx, req)
		if err != nil {
			return err
		}
		if len(others) == 0 {
			return fleet.Errorf(fleet.Refused, "volume %s of %s has the only copy of etcd: without it, cluster %s and all its data are lost", talos.EtcdVolumeName(plan.volumes), s.Name, req.Cluster.Name).
				WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).
				WithHint("add two control planes first: %s", fleet.Command("server assign", fleet.NamePlaceholder, "--cluster", req.Cluster.Name, "--role", string(fleet.ControlPlane)))
		}
	}
	return nil
}

// checkNoUserVolumeLost refuses to recreate STATE if it holds the key of a user volume.
func checkNoUserVolumeLost(s fleet.Server, recreated []string, all []talos.Volume) error {
	others := slices.DeleteFunc(slices.Clone(recreated), talos.IsSystemVolume)
	if len(others) == 0 {
		return nil
	}
	system, _ := resolveVolumes(s, nil, all)
	return fleet.Errorf(fleet.Refused, "volume STATE of node %s cannot be recreated: it has the key of %s, whose data would be lost", s.Hostname(), strings.Join(others, ", ")).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("copy what you need from it, and delete both: %s. Then: %s",
			fleet.Command("server reset", s.Ref(), "--volumes="+strings.Join(append(system, others...), ",")), fleet.Command("server install", s.Ref()))
}

// checkStateDeletable refuses to delete a node's machine config if the node would fetch the next one from elsewhere, or if the
// next one changes more than the disks.
func (o *Operations) checkStateDeletable(req operation.Request, plan encryptPlan) error {
	s := req.Server
	if plan.configSource != "" && !o.isOwnConfigURL(plan.configSource) {
		return fleet.Errorf(fleet.Refused, "volume %s of node %s cannot be recreated: Talos would fetch its machine config from %s, not from the manager", stateVolume, s.Hostname(), plan.configSource).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("reinstall it instead, which also encrypts its disks: %s, then %s", fleet.Command("server reset", s.Ref()), fleet.Command("server install", s.Ref()))
	}
	withNewEncryption, err := diff.WithEncryptionOf(plan.running, plan.WantedWithEncryption)
	if err != nil {
		return plan.RedactError(err)
	}
	if same, err := patches.Equivalent(withNewEncryption, plan.WantedWithEncryption); err != nil || !same {
		return fleet.Errorf(fleet.Refused, "node %s would get its whole machine config again, which has changes other than disk encryption", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("apply the other changes first: %s", fleet.Command("server apply", s.Ref()))
	}
	return nil
}
