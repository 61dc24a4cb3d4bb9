package install

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verdict"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// chooseDisk decides what is overwritten, and refuses to go on with a machine that cannot be told from others.
func (o *Operations) chooseDisk(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.identify(ctx, run, s); err != nil {
		return err
	}

	if _, err := o.bootValues(ctx, run, s); err != nil { // while nothing is lost yet
		return err
	}
	var p plan
	if _, err := run.Get(planKey, &p); err != nil {
		return err
	}
	if err := o.checkPlannedVersion(ctx, run, s, p); err != nil {
		return err
	}

	v, policy, err := o.judge(ctx, run, s, p)
	if err == nil && v.Question.IsDiskChoice() {
		if s, err = o.askForDisk(ctx, run, s, v.Question); err == nil {
			v, policy, err = o.judge(ctx, run, s, p)
		}
	}

	if err != nil {
		return err
	}
	if len(v.Refusals) > 0 {
		return v.Refusals[0]
	}

	hadUpgrade := p.Installer != ""
	if p.Installer = ""; v.Installed {
		if p.Installer, err = o.chooseInstaller(ctx, run, s); err != nil {
			return err
		}
	}
	if err := mayOverwrite(ctx, run, v, policy, &p); err != nil {
		return err
	}
	disk := v.Disk
	if p.Disk.ID() != disk.ID() || p.Disk.SizeBytes != disk.SizeBytes { // an earlier attempt wrote to another one
		p.Writing = false
	}

	p.Disk, p.Rivals, p.Firmware = disk, v.Rivals, s.Facts.Firmware
	if err := run.Set(ctx, planKey, p); err != nil {
		return err
	}
	if hadUpgrade != v.Installed { // the list of steps is another one now
		return workflow.Wait("the steps that follow", time.Millisecond)
	}
	run.Log(ctx, "disk %s", fleet.DescribeDisks([]fleet.Disk{disk}))
	if v.Installed {
		run.Log(ctx, "%s", v.Text)
	}
	warnOfBootCode(ctx, run, s.Facts, disk)
	return o.pinDisk(ctx, run, s, disk)
}

// judge gives the verdict on an install that goes on, by the facts that it has just read.
func (o *Operations) judge(ctx context.Context, run *workflow.Run, s fleet.Server, p plan) (verdict.Verdict, fleet.DiskPolicy, error) {
	options, err := installOptions(run)
	if err != nil {
		return verdict.Verdict{}, "", err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return verdict.Verdict{}, "", err
	}
	c, err := o.caseOf(ctx, s, options)
	if err != nil {
		return verdict.Verdict{}, "", err
	}
	c.Image = verdict.Image{File: p.Image, Sector: p.Sector, Kexec: options.Boot == fleet.BootKexec}
	c.Maintenance, c.Again = b.Maintenance != "", "retry the operation"
	if p.Writing {
		c.Written, c.OwnID = &p.Disk, o.talosID(ctx, s.Assignment.ClusterID)
	}
	return verdict.Of(c), c.Policy, nil
}

// caseOf is an install of an assigned server, as far as the records tell.
func (o *Operations) caseOf(ctx context.Context, s fleet.Server, options Options) (verdict.Case, error) {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return verdict.Case{}, err
	}
	c := verdict.Case{Server: s, Cluster: cluster.Name, Policy: options.policy(s, cluster)}
	if c.Policy == fleet.WipeOurs {
		c.LastID = o.talosID(ctx, s.Installed.ClusterID)
	}
	return c, nil
}

// askForDisk has a person choose the disk that the records do not tell, and writes the choice down before anything else: the
// next question may be about that disk.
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
	run.Log(ctx, "the install disk is %s from now on", a.InstallDisk)
	return s, nil
}

// warnOfBootCode tells of disks that a BIOS may boot instead: its order of disks can be neither read nor set from here.
func warnOfBootCode(ctx context.Context, run *workflow.Run, f fleet.Facts, chosen fleet.Disk) {
	for _, d := range f.Disks {
		if f.Firmware == "bios" && d.Name != chosen.Name && d.BootCode {
			run.Warn(ctx, "disk %s has a boot sector, too: which disk is booted first is set in the machine's BIOS", verdict.AnswerName(d))
		}
	}
}

// pinDisk makes the assignment name the disk and the node: neither is to change in the config when the disk's or the
// server's name does, or when a rule would choose another disk tomorrow.
func (o *Operations) pinDisk(ctx context.Context, run *workflow.Run, s fleet.Server, disk fleet.Disk) error {
	a := s.Assignment
	a.Hostname = s.Hostname()
	if rule := a.InstallDisk; rule == "" || strings.HasPrefix(rule, fleet.DiskRulePrefix) {
		a.InstallDisk = disk.ID()
		if rule != "" {
			run.Log(ctx, "%s chose it; from now on the server's install disk is %s", rule, cmp.Or(disk.ID(), "its only disk"))
		}
	}
	if a == s.Assignment {
		return nil
	}
	_, err := o.Store.Assign(ctx, s.ID, a)
	return err
}

// mayOverwrite asks before data is lost that the policy does not cover, and before something is hidden on another disk.
// The answer names every disk that is touched by its serial number.
func mayOverwrite(ctx context.Context, run *workflow.Run, v verdict.Verdict, policy fleet.DiskPolicy, p *plan) error {
	for _, note := range v.Notes {
		run.Log(ctx, "%s", note)
	}
	if len(v.Asked) == 0 {
		why := "policy " + string(policy)
		if v.Provided != "" && policy != fleet.WipeAll {
			why = "only " + v.Provided + " is there, as its provider installed it"
		}
		for _, l := range v.Losses {
			run.Warn(ctx, "not asked for (%s): disk %s: %s", why, l.Name, strings.Join(l.Lines, "; "))
		}
		return nil
	}
	if p.Agreed == v.Question.Text { // in an earlier attempt
		return nil
	}
	if answer, ok := run.Answer(); ok && fleet.ListsExactly(answer, verdict.Names(v.Asked)) {
		run.Log(ctx, "agreed: %s", v.Question.Text)
		p.Agreed = v.Question.Text
		return nil
	}
	return workflow.Ask(v.Question)
}

// talosID is what Talos itself calls a cluster of ours; "" if the cluster is gone, or its secrets cannot be read.
func (o *Operations) talosID(ctx context.Context, id string) string {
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
