package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Volumes of Talos whose encryption follows the settings.
const (
	ephemeral = "EPHEMERAL"
	stateful  = "STATE"
)

// insight is how the disks of a node are encrypted, and what has to happen to them to be so as its settings say.
type insight struct {
	patches.Difference
	has     []byte // the machine config that it runs, and boots with; secrets included
	volumes []talos.Volume
	opened  map[string]diff.VolumeStatus
	changes []diff.EncryptionChange
	booted  bool // with that machine config, and not given it later
	tpm     bool
	source  string // where it gets its first machine config from, as its kernel arguments say; "": from whoever gives it one
}

// lookInto asks a node about its disks. Nothing changes.
func (o *Operations) lookInto(ctx context.Context, in operation.Request) (l insight, err error) {
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return l, err
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	b, err := node.Booted(ctx)
	if err != nil {
		return l, err
	}
	l.source = sourceOf(b.Arguments)
	running, persistent, err := node.MachineConfigs(ctx)
	if err != nil {
		return l, err
	}
	if same, err := patches.Same(running, persistent); err != nil || !same {
		return l, fleet.Errorf(fleet.Refused, "node %s boots with another machine config than it runs: one waits for the reboot, or is tried", in.Server.Hostname()).
			WithHint("a trial ends by itself after a minute. If it does not, reboot the node: %s", fleet.Command("server reboot", in.Server.Name))
	}
	l.has = running
	if l.booted, err = node.KeepsConfig(ctx); err != nil {
		return l, err
	}
	if l.volumes, err = node.Volumes(ctx); err != nil {
		return l, err
	}
	if l.tpm, err = node.HasTPM(ctx); err != nil {
		return l, err
	}

	if l.Difference, err = o.layers.Difference(ctx, in.Server, running, b.Tag); err != nil {
		return l, err
	}
	l.opened = map[string]diff.VolumeStatus{}
	for _, v := range l.volumes {
		l.opened[v.Name] = diff.VolumeStatus{Reported: v.Told, Encrypted: v.Encrypted, Slot: v.Slot, KeysInSync: len(v.Failed) == 0}
	}
	l.changes, err = diff.PlanEncryption(l.has, l.Whole, l.opened)
	return l, l.Hide(err)
}

// sourceOf is where a Talos that has no machine config asks for one.
func sourceOf(arguments []string) string {
	platform, source := "", ""
	for _, a := range arguments {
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

// anew are the volumes that have to be deleted.
func (l *insight) anew() (all []string) {
	for _, c := range l.changes {
		if c.RecreateReason != "" {
			all = append(all, c.Volume)
		}
	}
	return append(all, lockedOut(all, l.volumes)...)
}

// keys is how often the node has to get other keys.
func (l *insight) keys() (most int) {
	for _, c := range l.changes {
		most = max(most, c.KeyChanges)
	}
	return most
}

// settled says whether the keys of its config are sure to be on the disks. Talos puts them there when it boots; on STATE those that it knew before it
// had read its config.
func (l *insight) settled() bool {
	return l.booted && !slices.ContainsFunc(l.changes, func(c diff.EncryptionChange) bool { return c.Volume == stateful && c.KeyChanges > 0 })
}

// failed is what Talos says of keys that it could not put on a disk.
func (l *insight) failed() string {
	var all []string
	for _, v := range l.volumes {
		for _, why := range v.Failed {
			all = append(all, v.Name+": "+l.Hide(fmt.Errorf("%s", why)).Error())
		}
	}
	return strings.Join(all, "; ")
}

// says tells a person what happens to the disks.
func (l *insight) says() string {
	var text []string
	for _, group := range grouped(l.changes) {
		text = append(text, fleet.AsSentence(changeOf(group...)))
	}
	for _, v := range l.anew() {
		if !slices.ContainsFunc(l.changes, func(c diff.EncryptionChange) bool { return c.Volume == v }) {
			text = append(text, fmt.Sprintf("Volume %s is deleted as well: its key is on STATE.", v))
		}
	}
	return strings.Join(text, " ")
}

func reboots(n int) string {
	if n == 1 {
		return "1 reboot"
	}
	return fmt.Sprintf("%d reboots", n)
}

// mayBecome refuses disks that the node could not open, and the end of the last copy of etcd.
func (o *Operations) mayBecome(ctx context.Context, in operation.Request, l insight) error {
	s := in.Server
	for _, c := range l.changes {
		by := strings.Split(c.NewKeys, ", ")
		only := func(kind string) bool {
			return !slices.ContainsFunc(by, func(k string) bool { return !strings.HasPrefix(k, kind+" ") })
		}
		if strings.Contains(c.NewKeys, "nodeID") {
			if err := fleet.CheckUUID(s.Name, s.NodeUUID()); err != nil {
				return err
			}
		}
		if strings.Contains(c.NewKeys, "tpm") && !l.tpm && (c.RecreateReason != "" || only("tpm")) { // all keys are made with a volume, or it is not made
			return fleet.Errorf(fleet.Refused, "volume %s of node %s cannot be encrypted: its settings want a key of the kind tpm, and the server has no TPM", c.Volume, s.Hostname()).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("choose another kind of key for it. See which patch sets it: %s", fleet.Command("machine-config explain", s.Name))
		}
	}

	anew := l.anew()
	if err := refuseOthersVolumes(s, anew, l.volumes); err != nil {
		return err
	}
	if slices.Contains(anew, stateful) {
		if err := o.mayForget(in, l); err != nil {
			return err
		}
	}
	if hasEtcd(anew, l.volumes) && operation.HasVote(in) {
		others, err := o.otherPlanes(ctx, in)
		if err != nil {
			return err
		}
		if len(others) == 0 {
			return fleet.Errorf(fleet.Refused, "volume %s of %s has the only copy of etcd: without it, cluster %s and all its data are lost", talos.EtcdVolume(l.volumes), s.Name, in.Cluster.Name).
				WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).
				WithHint("add two control planes first: %s", fleet.Command("server assign", fleet.NamePlaceholder, "--cluster", in.Cluster.Name, "--role", string(fleet.ControlPlane)))
		}
	}
	return nil
}

// refuseOthersVolumes refuses to make STATE anew if it has the key of a volume with people's data.
func refuseOthersVolumes(s fleet.Server, anew []string, all []talos.Volume) error {
	others := slices.DeleteFunc(slices.Clone(anew), talos.IsSystemVolume)
	if len(others) == 0 {
		return nil
	}
	system, _ := chosenVolumes(s, nil, all)
	return fleet.Errorf(fleet.Refused, "volume STATE of node %s cannot be made anew: it has the key of %s, whose data would be lost", s.Hostname(), strings.Join(others, ", ")).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
		WithHint("copy what you need from it, and delete both: %s. Then: %s",
			fleet.Command("server reset", s.Name, "--volumes="+strings.Join(append(system, others...), ",")), fleet.Command("server install", s.Name))
}

// mayForget refuses to delete the machine config of a node that would get another one from elsewhere, or more than other disks with it.
func (o *Operations) mayForget(in operation.Request, l insight) error {
	s := in.Server
	if l.source != "" && !o.isOwnSource(l.source) {
		return fleet.Errorf(fleet.Refused, "volume %s of node %s cannot be made anew: its Talos would ask %s for its machine config, and not this program", stateful, s.Hostname(), l.source).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).
			WithHint("install it again instead, which encrypts its disks as well: %s, then %s", fleet.Command("server reset", s.Name), fleet.Command("server install", s.Name))
	}
	rest, err := diff.WithEncryptionOf(l.has, l.Whole)
	if err != nil {
		return l.Hide(err)
	}
	if same, err := patches.Same(rest, l.Whole); err != nil || !same {
		return fleet.Errorf(fleet.Refused, "node %s would get its whole machine config again, and more has changed in it than its disks", s.Hostname()).
			WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("give it the other changes first: %s", fleet.Command("server apply", s.Name))
	}
	return nil
}
