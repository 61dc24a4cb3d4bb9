package install

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
)

// DiskChoice describes what installing on a disk would mean under each disk policy, based on the machine's last facts.
type DiskChoice struct {
	Disk     fleet.Disk
	Problem  string        // why Talos cannot be installed on it, or ""
	Outcomes []DiskOutcome // for clean-only, wipe-ours and wipe-all, in this order; empty if Problem is set
}

// DiskOutcome is what would happen to a machine's disks under one policy.
type DiskOutcome struct {
	Policy    fleet.DiskPolicy
	Losses    []DiskLoss // not asked about if the policy covers them
	ToConfirm []string   // serial numbers of the disks that a person must confirm
	Notes     []string   // why a disk does not count as written by one of our installs
	// StockSystem is the unused system that the provider put on the disk, or "".
	StockSystem string
	// Installed is set if the Talos in maintenance mode is already installed on the disk. Nothing is deleted then, and Losses
	// lists old data that stays.
	Installed bool
	// Confirmation names the disks of ToConfirm with their contents, for Options.Confirmed.
	Confirmation string
}

// DiskLoss describes what happens to one disk.
type DiskLoss struct {
	Disk  string   // its serial number, else its WWID, else its name
	Lines []string // what is on it, and what happens to that
}

// Outcome returns the outcome under the given policy.
func (c DiskChoice) Outcome(policy fleet.DiskPolicy) DiskOutcome {
	for _, c := range c.Outcomes {
		if c.Policy == policy {
			return c
		}
	}
	return DiskOutcome{Policy: policy}
}

// DiskPolicies lists all disk policies, the most careful first.
func DiskPolicies() []fleet.DiskPolicy {
	return []fleet.DiskPolicy{fleet.CleanOnly, fleet.WipeOurs, fleet.WipeAll}
}

// DiskChoices evaluates each disk of a server of cluster for an install with these options. It returns nil until the server's
// facts are known.
func (o *Operations) DiskChoices(ctx context.Context, cluster fleet.Cluster, s fleet.Server, options Options) ([]DiskChoice, error) {
	var all []DiskChoice
	if len(s.Facts.Disks) == 0 {
		return nil, nil
	}
	maintenance := o.probeMaintenanceMode(ctx, s)[s.ID]
	inputs := make([]verdict.Input, 0, len(DiskPolicies()))
	for _, policy := range DiskPolicies() {
		options.Wipe, options.DiskPolicy = false, policy
		input := o.verdictInputIn(ctx, cluster, s, options)
		input.InMaintenanceMode = maintenance
		inputs = append(inputs, input)
	}

	image, err := o.predictImage(ctx, s, options)
	if err != nil {
		return nil, err
	}
	for _, d := range s.CurrentFacts().Disks {
		choice := DiskChoice{Disk: d}
		for _, input := range inputs {
			input.Server.Assignment.InstallDisk, input.Image = d.ID(), image
			v := verdict.Predict(input)
			if choice.Problem = diskProblem(input.Server, v); choice.Problem != "" {
				choice.Outcomes = nil
				break
			}
			choice.Outcomes = append(choice.Outcomes, newDiskOutcome(input.Policy, v))
		}
		all = append(all, choice)
	}

	return all, nil
}

// diskProblem explains why Talos cannot be installed on the server's install disk, or returns "".
func diskProblem(s fleet.Server, v verdict.Verdict) string {
	if len(v.Refusals) > 0 {
		return v.Refusals[0].Error()
	}
	if _, err := verdict.InstallDisk(s); err != nil { // the install would ask for another disk
		return err.Error()
	}
	return ""
}

func newDiskOutcome(policy fleet.DiskPolicy, v verdict.Verdict) DiskOutcome {
	outcome := DiskOutcome{Policy: policy, ToConfirm: verdict.DiskNames(v.ToConfirm), Notes: v.Notes, StockSystem: v.StockSystem, Installed: v.AlreadyInstalled}
	outcome.Confirmation = strings.Join(confirmationLines(v), "\n")
	for _, l := range v.Losses {
		outcome.Losses = append(outcome.Losses, DiskLoss{Disk: l.Name, Lines: l.Effects})
	}
	return outcome
}
