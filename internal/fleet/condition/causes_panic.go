package condition

import (
	"fmt"
	"time"
)

// panicShownFor is longer than the backoff of a loop, so a loop that keeps failing raises one lasting alert.
const panicShownFor = time.Hour

// Panic is a panic that the manager has recovered from.
type Panic struct {
	Component string    `json:"component"`
	At        time.Time `json:"at"`
}

func panicCause(p Panic) Cause {
	c := Cause{
		ID: "panic", Kind: KindPanic, Level: Attention, Began: p.At,
		Fact: fmt.Sprintf("The manager recovered from a panic in %q", p.Component),
		Meaning: `This is a bug, and that task may not be working. Search the manager's log for "recovered a panic" ` +
			"and report the stack trace. The alert resolves an hour after the last panic.",
	}
	c.raise(c.ID, true)
	return c
}
