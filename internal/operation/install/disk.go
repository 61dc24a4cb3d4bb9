package install

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// chooseDisk decides which disk is overwritten. It refuses a machine that cannot be distinguished from others.
func (o *Operations) chooseDisk(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	if err := o.ensureUsableUUID(ctx, run, s); err != nil {
		return err
	}

	if _, err := o.PrivateNetwork().Join(ctx, run.Operation().Actor, &s); err != nil { // now with the hardware facts
		return err
	}
	if _, err := o.metaValues(ctx, run, s); err != nil { // check while nothing is lost yet
		return err
	}
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	if err := o.checkPlannedVersion(ctx, run, s, state); err != nil {
		return err
	}

	v, policy, err := o.currentVerdict(ctx, run, s, state)
	if err == nil && v.Question.IsDiskChoice() {
		if s, err = o.askForDisk(ctx, run, s, v.Question); err == nil {
			v, policy, err = o.currentVerdict(ctx, run, s, state)
		}
	}

	if err != nil {
		return err
	}
	if len(v.Refusals) > 0 {
		return v.Refusals[0]
	}

	if err := o.checkCanJoin(ctx, run, s, v, state); err != nil {
		return err
	}

	state.KeepsTalos = v.AlreadyInstalled
	if err := o.planUpgrade(ctx, run, s, state); err != nil {
		return err
	}
	if err := confirmOverwrite(ctx, run, v, policy, &state); err != nil {
		return err
	}
	disk := v.Disk
	if state.Disk.ID() != disk.ID() || state.Disk.SizeBytes != disk.SizeBytes { // an earlier attempt wrote to another disk
		state.WriteStarted = false
	}

	state.Disk, state.BootConflicts, state.Firmware = disk, v.BootConflicts, s.Facts.Firmware
	if err := installStateKey.Set(ctx, run, state); err != nil {
		return err
	}
	if err := o.planApproval(ctx, run, s, state); err != nil {
		return err
	}
	run.Log(ctx, "disk %s", fleet.DescribeDisks([]fleet.Disk{disk}))
	if v.AlreadyInstalled {
		run.Log(ctx, "%s", v.Summary)
	}
	warnAboutBootCode(ctx, run, s.Facts, disk)
	return o.pinDiskAndHostname(ctx, run, s, disk)
}

// checkCanJoin finds problems that would otherwise show only after the disk is overwritten.
func (o *Operations) checkCanJoin(ctx context.Context, run *workflow.Run, s fleet.Server, v verdict.Verdict, state installState) error {
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}
	if err := o.checkDiskSelector(ctx, s, v, state.Boot, boot.MaintenanceFingerprint != ""); err != nil {
		return err
	}
	return o.checkRegistryAccess(ctx, run, s)
}

// currentVerdict returns the verdict on a running install, based on the facts that it has just read.
func (o *Operations) currentVerdict(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) (verdict.Verdict, fleet.DiskPolicy, error) {
	input, err := o.currentVerdictInput(ctx, run, s, state)
	if err != nil {
		return verdict.Verdict{}, "", err
	}
	return verdict.Decide(input), input.Policy, nil
}

func (o *Operations) currentVerdictInput(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) (verdict.Input, error) {
	options, err := installOptions(run)
	if err != nil {
		return verdict.Input{}, err
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return verdict.Input{}, err
	}
	input, err := o.verdictInput(ctx, s, options)
	if err != nil {
		return verdict.Input{}, err
	}
	input.Image = verdict.Image{File: state.Image, SectorBytes: state.SectorBytes, Kexec: options.Boot == fleet.BootKexec}
	input.InMaintenanceMode, input.RetryHint = boot.MaintenanceFingerprint != "", "retry the operation"
	if state.WriteStarted {
		input.WrittenDisk, input.ClusterID = &state.Disk, o.talosClusterID(ctx, s.Assignment.ClusterID)
	}
	return input, nil
}

// verdictInput builds the verdict's input for an assigned server from the records.
func (o *Operations) verdictInput(ctx context.Context, s fleet.Server, options Options) (verdict.Input, error) {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return verdict.Input{}, err
	}
	return o.verdictInputIn(ctx, cluster, s, options), nil
}

// verdictInputIn is like verdictInput for a caller that has read the server's cluster.
func (o *Operations) verdictInputIn(ctx context.Context, c fleet.Cluster, s fleet.Server, options Options) verdict.Input {
	input := verdict.Input{Server: s, Cluster: c.Name, Policy: options.effectiveDiskPolicy(s, c)}
	if input.Policy == fleet.WipeOurs && s.Installed.ClusterID != "" {
		input.LastClusterID = o.talosClusterID(ctx, s.Installed.ClusterID)
	}
	return input
}

// askForDisk has a person choose the disk when the records do not determine one. It stores the choice first, because the next
// question may be about that disk.
func (o *Operations) askForDisk(ctx context.Context, run *workflow.Run, s fleet.Server, question fleet.Question) (fleet.Server, error) {
	answer, answered := run.Answer()
	if !answered || question.CheckAnswer(answer) != nil {
		return s, workflow.Ask(question)
	}
	i := slices.IndexFunc(question.Answers, func(name string) bool { return strings.EqualFold(name, strings.TrimSpace(answer)) })
	a := s.Assignment
	a.InstallDisk = question.Disks[i].Disk.ID()
	s, err := o.Store.Assign(ctx, s.ID, a)
	if err != nil {
		return s, err
	}
	run.Log(ctx, "the install disk is now %s", a.InstallDisk)
	return s, nil
}

// warnAboutBootCode warns about other disks that a BIOS may boot instead. Its disk order can be neither read nor set from here.
func warnAboutBootCode(ctx context.Context, run *workflow.Run, f fleet.Facts, chosen fleet.Disk) {
	for _, d := range f.Disks {
		if f.Firmware == "bios" && d.Name != chosen.Name && d.BootCode {
			run.Warn(ctx, "disk %s also has a boot sector: the BIOS boot order decides which disk boots", verdict.DiskAnswerName(d))
		}
	}
}

// pinDiskAndHostname writes the disk and the node name into the assignment. The config must not change when the disk or server
// is renamed, or when a rule would later choose another disk.
func (o *Operations) pinDiskAndHostname(ctx context.Context, run *workflow.Run, s fleet.Server, disk fleet.Disk) error {
	a := s.Assignment
	a.Hostname = s.Hostname()
	if rule := a.InstallDisk; rule == "" || strings.HasPrefix(rule, fleet.DiskRulePrefix) {
		a.InstallDisk = disk.ID()
		if rule != "" {
			run.Log(ctx, "selected by %s; the server's install disk is now %s", rule, cmp.Or(disk.ID(), "its only disk"))
		}
	}
	if a == s.Assignment {
		return nil
	}
	_, err := o.Store.Assign(ctx, s.ID, a)
	return err
}

// confirmOverwrite asks before losing data that the policy does not cover, and before hiding a system on another disk. The
// answer must name each affected disk by its serial number.
func confirmOverwrite(ctx context.Context, run *workflow.Run, v verdict.Verdict, policy fleet.DiskPolicy, state *installState) error {
	for _, note := range v.Notes {
		run.Log(ctx, "%s", note)
	}
	if len(v.ToConfirm) == 0 {
		why := "the disk policy is " + string(policy)
		if v.StockSystem != "" && policy != fleet.WipeAll {
			why = "it has only the provider's unused " + v.StockSystem
		}
		for _, l := range v.Losses {
			run.Warn(ctx, "overwriting disk %s without confirmation, because %s: %s", l.Name, why, strings.Join(l.Effects, "; "))
		}
		return nil
	}
	if state.ConfirmedQuestion == v.Question.Text { // confirmed in an earlier attempt
		return nil
	}
	options, err := installOptions(run)
	if err != nil {
		return err
	}

	answer, answered := run.Answer()
	if answered && fleet.ListsExactly(answer, verdict.DiskNames(v.ToConfirm)) || options.confirms(v) {
		run.Log(ctx, "confirmed: %s", v.Question.Text)
		state.ConfirmedQuestion = v.Question.Text
		return nil
	}
	return workflow.Ask(v.Question)
}

// confirmationLines returns a line for each loss that needs a confirmation, with the disk's serial number and its contents. The
// lines omit device names, which change between boots.
func confirmationLines(v verdict.Verdict) (lines []string) {
	if v.AlreadyInstalled { // its question is about keeping data, and is always asked
		return nil
	}
	for _, l := range v.ToConfirm {
		lines = append(lines, fmt.Sprintf("%q %q", l.Name, l.Effects))
	}
	return lines
}

// confirms reports whether a person accepted every loss of v before the install started.
func (o Options) confirms(v verdict.Verdict) bool {
	needed, accepted := confirmationLines(v), strings.Split(o.Confirmed, "\n")
	return len(needed) > 0 && !slices.ContainsFunc(needed, func(line string) bool { return !slices.Contains(accepted, line) })
}

// talosClusterID returns the ID that Talos uses for one of our clusters, or "" if the cluster is gone or its secrets cannot be read.
func (o *Operations) talosClusterID(ctx context.Context, id string) string {
	c, err := o.Store.Cluster(ctx, id)
	if err != nil {
		return ""
	}
	var bundle struct {
		Cluster struct {
			ID string `yaml:"id"`
		} `yaml:"cluster"`
	}
	if err := yaml.Unmarshal(c.Secrets, &bundle); err != nil {
		return ""
	}
	return bundle.Cluster.ID
}
