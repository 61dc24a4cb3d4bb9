package install

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// minSavingDivisor sets the smallest saving worth listing: an alternative must save more than a fiftieth of the total time.
const minSavingDivisor = 50

// alternatives simulates variants of the plan and returns the faster ones, the best first.
func (in *forecastInput) alternatives(p Plan) []Alternative {
	var all []Alternative
	for _, variant := range []func(Plan) (Alternative, *forecastInput){in.controlPlanesFirst, in.withKexec, in.withMoreAccounts} {
		alt, other := variant(p)
		if other == nil {
			continue
		}
		variantPlan := other.forecast()
		if variantPlan.End.IsZero() || p.Total() == 0 {
			continue
		}
		alt.End, alt.SavesTotal, alt.SavesAverage = variantPlan.End, p.End.Sub(variantPlan.End), p.averageDuration()-variantPlan.averageDuration()
		if max(alt.SavesTotal, alt.SavesAverage) > p.Total()/minSavingDivisor {
			all = append(all, alt)
		}
	}
	slices.SortStableFunc(all, func(a, b Alternative) int {
		return cmp.Or(cmp.Compare(b.SavesTotal, a.SavesTotal), cmp.Compare(b.SavesAverage, a.SavesAverage))
	})
	return all
}

// averageDuration returns the mean duration of an install, including its waits.
func (p *Plan) averageDuration() time.Duration {
	sum, n := time.Duration(0), 0
	for _, s := range p.Servers {
		if !s.End.IsZero() {
			sum, n = sum+s.End.Sub(p.At), n+1
		}
	}
	return sum / time.Duration(max(n, 1))
}

// controlPlanesFirst gives the available restarts to the control planes, which the workers wait for.
func (in *forecastInput) controlPlanesFirst(Plan) (Alternative, *forecastInput) {
	rank := func(j installJob) int {
		switch {
		case j.alreadyRunning:
			return 0
		case j.Role == fleet.ControlPlane:
			return 1
		}
		return 2
	}
	byRank := func(a, b installJob) int { return cmp.Compare(rank(a), rank(b)) }
	if slices.IsSortedFunc(in.jobs, byRank) {
		return Alternative{}, nil
	}
	other := in.cloneWith(func(j *installJob) {})
	slices.SortStableFunc(other.jobs, byRank)
	var names, ids []string
	for _, j := range other.jobs {
		if !j.alreadyRunning && len(j.Problems) == 0 {
			names, ids = append(names, j.ref), append(ids, j.ServerID)
		}
	}
	return Alternative{Summary: "install the control planes first: the others wait for them", How: "talos-manager server install " + strings.Join(names, " "), Order: ids}, other
}

// withKexec starts Talos with kexec wherever possible.
func (in *forecastInput) withKexec(Plan) (Alternative, *forecastInput) {
	canSwitch := func(j installJob) bool { return !j.kexec && !j.cannotKexec && !j.alreadyRunning }
	if !slices.ContainsFunc(in.jobs, canSwitch) {
		return Alternative{}, nil
	}
	return Alternative{
		Summary: "boot Talos from the rescue system with kexec: this skips the image write and one firmware boot, where a hang costs another restart",
		How:     "--boot " + string(fleet.BootKexec), Boot: fleet.BootKexec,
	}, in.cloneWith(func(j *installJob) { j.kexec = j.kexec || canSwitch(*j) })
}

// withMoreAccounts spreads the servers over more accounts if one has too few restarts.
func (in *forecastInput) withMoreAccounts(p Plan) (Alternative, *forecastInput) {
	if len(p.Budgets) == 0 || p.Budgets[0].utilization() <= 1 {
		return Alternative{}, nil
	}
	scarce := p.Budgets[0]
	accounts := (scarce.Needed + scarce.Limit.Calls - 1) / scarce.Limit.Calls
	other := in.cloneWith(func(*installJob) {})
	other.budgets = map[budgetKey]budgetInfo{}
	for k, b := range in.budgets {
		if b.account == scarce.Account {
			b.limit.Calls *= accounts
		}
		other.budgets[k] = b
	}
	return Alternative{
		Summary: fmt.Sprintf("spread these servers over %d accounts: account %s allows %d %s calls per %s, and %d are needed",
			accounts, scarce.Account, scarce.Limit.Calls, scarce.Group, fleet.FormatDuration(scarce.Limit.Window), scarce.Needed),
		How: "rent the next ones in another account: each has its own rate limits",
	}, other
}

// cloneWith returns a copy of the input with change applied to each job.
func (in *forecastInput) cloneWith(change func(*installJob)) *forecastInput {
	other := *in
	other.jobs = slices.Clone(in.jobs)
	for i := range other.jobs {
		change(&other.jobs[i])
	}
	return &other
}
