package clusters

import (
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// readyLine is how many nodes of a cluster were Ready over the last day, as a line in steps and in words.
type readyLine struct {
	Points string // of the line, in a box of readyWidth by readyHeight
	Least  int    // nodes that were Ready at the worst moment
	At     time.Time
	All    int
}

const (
	readyFor    = 24 * time.Hour
	readyWidth  = 240.0
	readyHeight = 32.0
)

// readyOver goes back from how many are Ready now. There is no line where nothing changed.
func readyOver(turns []store.ReadinessChange, ready, all int, now time.Time) (l readyLine) {
	if len(turns) == 0 || all == 0 {
		return l
	}
	l = readyLine{Least: ready, All: all, At: now}
	at := func(t time.Time, n int) string {
		x := readyWidth * max(0, 1-float64(now.Sub(t))/float64(readyFor))
		return page.FormatCoordinate(x) + "," + page.FormatCoordinate(readyHeight-2-(readyHeight-4)*float64(min(max(n, 0), all))/float64(all))
	}
	points := []string{at(now, ready)}
	n := ready
	for i := len(turns) - 1; i >= 0; i-- {
		t := turns[i]
		points = append(points, at(t.At, n))
		if t.Ready {
			n--
		} else {
			n++
		}
		n = min(max(n, 0), all)
		points = append(points, at(t.At, n))
		if n < l.Least {
			l.Least, l.At = n, t.At
		}
	}

	points = append(points, at(now.Add(-readyFor), n))
	l.Points = strings.Join(points, " ")
	return l
}
