package install

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
)

// DiskForecast predicts what an install would do to a server's disks, from the last facts and the current policies. It is zero
// if the disks are unknown.
type DiskForecast struct {
	Disk          fleet.Disk // the install disk; zero if it cannot be determined
	Problem, Hint string     // why it cannot, and what to do
	Policy        fleet.DiskPolicy
	Verdict       string       // the policy's verdict on the disk; "" for an unassigned server, like Policy
	Refusal       string       // why the install would be refused, with a hint, or ""
	Question      string       // the question that it would ask, or ""
	Effects       []DiskEffect // on each affected disk, the install disk first
}

// DiskEffect describes what is on a disk and what happens to it.
type DiskEffect struct {
	Disk  string // name
	Lines []string
}

// ForecastDisks predicts what an install would do to the server's disks. It changes nothing.
func (o *Operations) ForecastDisks(ctx context.Context, s fleet.Server) (f DiskForecast, err error) {
	if s.Facts.At.IsZero() {
		return f, nil
	}
	if _, diskErr := verdict.InstallDisk(s); diskErr != nil {
		f.Problem, f.Hint = diskErr.Error(), fleet.HintOf(diskErr)
		return f, nil
	}

	v := verdict.Predict(verdict.Input{Server: s})
	if s.Assignment.Assigned() {
		if v, f.Policy, err = o.predictVerdict(ctx, s, Options{}, false); err != nil {
			return f, err
		}
		f.Verdict, f.Question = v.Summary, v.Question.Text
	}

	if len(v.Refusals) > 0 && !o.probeMaintenanceMode(ctx, s)[s.ID] {
		f.Refusal = v.Refusals[0].Error() + ". To continue, " + fleet.HintOf(v.Refusals[0])
	}
	f.Disk = v.Disk
	for _, l := range v.Losses {
		i := slices.IndexFunc(s.Facts.Disks, func(d fleet.Disk) bool { return verdict.DiskAnswerName(d) == l.Name })
		f.Effects = append(f.Effects, DiskEffect{Disk: s.Facts.Disks[i].Name, Lines: l.Effects})
	}
	return f, nil
}
