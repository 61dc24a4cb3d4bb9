package manage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// costSheet counts the resources of one owner. Equal resources share a line, so that the exact arithmetic does not
// grow with the number of servers.
type costSheet struct {
	counts   map[costLine]int
	unpriced map[costLine]string // the ID of a server that needs a price from a user
	readAt   time.Time
	problems []string
}

type costLine struct {
	kind          provider.ResourceKind
	product, pool string
	each          fleet.Price // zero if unknown
}

func newCostSheet() *costSheet {
	return &costSheet{counts: map[costLine]int{}, unpriced: map[costLine]string{}}
}

func (s *costSheet) noteAccount(name string, readAt time.Time, problem string) {
	if isOldest := s.readAt.IsZero() || readAt.Before(s.readAt); isOldest && !readAt.IsZero() {
		s.readAt = readAt
	}
	if problem != "" {
		s.problems = append(s.problems, name+" "+problem)
	}
}

func (s *costSheet) cost() client.Cost {
	cost, all := client.Cost{ReadAt: s.readAt, Problems: s.problems}, priceCounts{}
	for _, line := range slices.SortedFunc(maps.Keys(s.counts), compareCostLines) {
		count := s.counts[line]
		all[line.each] += count
		cost.Items = append(cost.Items, client.CostItem{
			Kind: string(line.kind), Type: line.product, Pool: line.pool, Count: count,
			Monthly: priceCounts{line.each: count}.sum(), Unpriced: s.unpriced[line],
		})
	}
	cost.Monthly = all.sum()
	cost.Monthly.Incomplete = len(s.problems) > 0
	return cost
}

func compareCostLines(a, b costLine) int {
	kinds := []provider.ResourceKind{
		provider.WholeServer, provider.PrimaryIP, provider.FloatingIP, provider.Balancer, provider.Volume, provider.Snapshot,
	}
	return cmp.Or(slices.Index(kinds, a.kind)-slices.Index(kinds, b.kind), cmp.Compare(a.pool, b.pool),
		cmp.Compare(a.product, b.product), cmp.Compare(a.each.Currency, b.each.Currency), cmp.Compare(a.each.Net, b.each.Net))
}

func (s *costSheet) pools() map[string]client.CostSum {
	counts, sums := map[string]priceCounts{}, map[string]client.CostSum{}
	for line, count := range s.counts {
		if counts[line.pool] == nil {
			counts[line.pool] = priceCounts{}
		}
		counts[line.pool][line.each] += count
	}
	delete(counts, "")
	for pool := range counts {
		sum := counts[pool].sum()
		sum.Incomplete = len(s.problems) > 0
		sums[pool] = sum
	}
	return sums
}

// priceCounts is the number of resources at each price.
type priceCounts map[fleet.Price]int

func (counts priceCounts) sum() (sum client.CostSum) {
	totals := map[string]fleet.Price{}
	for each, count := range counts {
		if each.Net == "" {
			sum.Unknown += count
			continue
		}
		totals[each.Currency] = totals[each.Currency].Add(each.Times(count))
	}
	for _, currency := range slices.Sorted(maps.Keys(totals)) {
		sum.Amounts = append(sum.Amounts, client.Amount{Net: totals[currency].Rounded().Net, Currency: currency})
	}
	return sum
}
