package page

import (
	"cmp"
	"slices"
)

// Charts for large sets: one square per item, or a bar with one share per state. Shape, colour and text all convey the state.

// Square represents one item in a grid.
type Square struct {
	Href         string
	Title        string // e.g. "worker-5: Ready"
	Tone         Tone   // "" for neutral
	ControlPlane bool   // drawn with a border
}

// SquareGroup is a labelled group of squares, e.g. for one location.
type SquareGroup struct {
	Name    string
	Squares []Square
}

// Share is the number of items in one state.
type Share struct {
	Tone  Tone
	Count int
	Label string // e.g. "Ready"
	Href  string // page that lists these items; "" if none
}

// Shares counts items by state.
type Shares []Share

// Add adds a share's count, at least 1, to the total for its state.
func (all *Shares) Add(share Share) {
	share.Count = max(share.Count, 1)
	i := slices.IndexFunc(*all, func(s Share) bool { return s.Tone == share.Tone && s.Label == share.Label })
	if i < 0 {
		*all = append(*all, share)
		return
	}
	(*all)[i].Count += share.Count
}

// Sorted returns the shares with healthy states first, like a progress bar, and the neutral state last.
func (all Shares) Sorted() Shares {
	order := []Tone{Ok, Working, Attention, Broken, ""}
	out := slices.Clone(all)
	slices.SortStableFunc(out, func(a, b Share) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Tone), slices.Index(order, b.Tone)), cmp.Compare(b.Count, a.Count), cmp.Compare(a.Label, b.Label))
	})
	return out
}

func (all Shares) Total() int {
	n := 0
	for _, s := range all {
		n += s.Count
	}
	return n
}

// barSegment is a section of a share bar, in percent of the bar's width.
type barSegment struct {
	X, Width string
	Tone     Tone
}

// minSharePercent keeps one item among thousands visible.
const minSharePercent = 0.8

// barSegments lays out the shares in a bar whose full width represents total items.
func (all Shares) barSegments(total int) []barSegment {
	var wideTotal, addedWidth float64
	widths := make([]float64, len(all))
	for i, s := range all {
		widths[i] = 100 * float64(s.Count) / float64(max(total, 1))
		if widths[i] < minSharePercent {
			addedWidth += minSharePercent - widths[i]
			widths[i] = minSharePercent
		} else {
			wideTotal += widths[i]
		}
	}
	out := make([]barSegment, len(all))
	x := 0.0
	for i, s := range all {
		w := widths[i]
		if w > minSharePercent && wideTotal > addedWidth {
			w *= 1 - addedWidth/wideTotal // shrink wide segments to compensate
		}
		out[i] = barSegment{X: FormatPercent(x), Width: FormatPercent(w), Tone: s.Tone}
		x += w
	}
	return out
}
