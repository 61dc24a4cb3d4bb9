package records

// ConfigLine is a line of a machine config and its source.
type ConfigLine struct {
	Number      int
	Text        string
	Source      string // display name
	Href        string // where to edit the source; "" if nowhere
	Highlighted bool
}

// startsBlock reports whether l is the first of a run of consecutive lines from one source.
func (l ConfigLine) startsBlock(before []ConfigLine) bool {
	if len(before) == 0 {
		return true
	}
	last := before[len(before)-1]
	return last.Source != l.Source || last.Number != l.Number-1
}
