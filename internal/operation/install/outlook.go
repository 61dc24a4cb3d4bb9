package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verdict"
)

// DiskOutlook says what installing on a disk would mean under every disk policy, by what the machine said of itself last.
type DiskOutlook struct {
	Disk     fleet.Disk
	Problem  string        // why Talos cannot be installed on it; "" if it can
	Outcomes []DiskOutcome // for clean-only, wipe-ours and wipe-all, in this order; none with a Problem
}

// DiskOutcome is what would become of the disks of a machine.
type DiskOutcome struct {
	Policy fleet.DiskPolicy
	Losses []DiskLoss // without a question where the policy covers it; none: nothing is lost
	Asks   []string   // disks that a person is asked about first, by serial number
	Notes  []string   // why a disk is not taken for one that an install of ours wrote
	// Provided is the system that the provider put on the disk, if nobody has worked with it; "" if there is none.
	Provided string
	// Installed says that a Talos in maintenance mode is installed on the disk already: nothing is deleted, and Losses is old data
	// that stays.
	Installed bool
}

// DiskLoss is what happens to one disk.
type DiskLoss struct {
	Disk  string   // its serial number, else its WWID, else its name
	Lines []string // what is on it, and what becomes of that
}

// Outcome is the one under a policy.
func (l DiskOutlook) Outcome(policy fleet.DiskPolicy) DiskOutcome {
	for _, c := range l.Outcomes {
		if c.Policy == policy {
			return c
		}
	}
	return DiskOutcome{Policy: policy}
}

// DiskPolicies are all of them, the most careful first.
func DiskPolicies() []fleet.DiskPolicy {
	return []fleet.DiskPolicy{fleet.CleanOnly, fleet.WipeOurs, fleet.WipeAll}
}

// DiskOutlooks looks at every disk of an assigned server, for an install with these options. None are known before its facts
// are. Nobody is asked.
func (o *Operations) DiskOutlooks(ctx context.Context, s fleet.Server, options Options) ([]DiskOutlook, error) {
	var all []DiskOutlook
	if len(s.Facts.Disks) == 0 {
		return nil, nil
	}
	maintenance := o.inMaintenance(ctx, s)[s.ID]
	cases := make([]verdict.Case, 0, len(DiskPolicies()))
	for _, policy := range DiskPolicies() {
		options.Wipe, options.DiskPolicy = false, policy
		c, err := o.caseOf(ctx, s, options)
		if err != nil {
			return nil, err
		}
		c.Maintenance = maintenance
		cases = append(cases, c)
	}

	image, err := o.knownImage(ctx, s, options)
	if err != nil {
		return nil, err
	}
	for _, d := range s.CurrentFacts().Disks {
		l := DiskOutlook{Disk: d}
		for _, c := range cases {
			c.Server.Assignment.InstallDisk, c.Image = d.ID(), image
			v := verdict.Foresee(c)
			if l.Problem = problemOf(c.Server, v); l.Problem != "" {
				l.Outcomes = nil
				break
			}
			l.Outcomes = append(l.Outcomes, outcome(c.Policy, v))
		}
		all = append(all, l)
	}

	return all, nil
}

// problemOf is why Talos cannot be installed on a disk, "" if it can.
func problemOf(s fleet.Server, v verdict.Verdict) string {
	if len(v.Refusals) > 0 {
		return v.Refusals[0].Error()
	}
	if _, err := verdict.InstallDisk(s); err != nil { // it would ask for another one
		return err.Error()
	}
	return ""
}

func outcome(policy fleet.DiskPolicy, v verdict.Verdict) DiskOutcome {
	c := DiskOutcome{Policy: policy, Asks: verdict.Names(v.Asked), Notes: v.Notes, Provided: v.Provided, Installed: v.Installed}
	for _, l := range v.Losses {
		c.Losses = append(c.Losses, DiskLoss{Disk: l.Name, Lines: l.Lines})
	}
	return c
}
