package condition

import (
	"cmp"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Hours adds up faults and changes by subject and hour. Its zero value is empty.
type Hours struct {
	byKey map[hourKey]*fleet.Hour
}

type hourKey struct {
	subjectID string
	start     int64
}

// At returns the subject's hour that contains t, and adds it if it is missing.
func (h *Hours) At(subjectID string, t time.Time) *fleet.Hour {
	start := t.Truncate(time.Hour)
	key := hourKey{subjectID, start.Unix()}
	if h.byKey == nil {
		h.byKey = map[hourKey]*fleet.Hour{}
	}
	if h.byKey[key] == nil {
		h.byKey[key] = &fleet.Hour{SubjectID: subjectID, Start: start}
	}
	return h.byKey[key]
}

// AddFault marks the minutes between from and now in which a fault harmed the cluster or its server.
func (h *Hours) AddFault(f fleet.Fault, from, now time.Time) {
	isClusterDown := hasCheck(fleet.FaultAPI, fleet.FaultEndpoint)(f) || hasCode(fleet.NoQuorum, fleet.DatabaseFull)(f)
	// Pages show a cluster as down from the first failed check. Lesser faults count only once they are confirmed.
	if f.Stage == fleet.StageExpected || f.Stage == fleet.StageSeen && !isClusterDown {
		return
	}
	isNodeDown := f.Check == fleet.FaultTalos && f.Detail.Code != fleet.Firewalled || f.Check == fleet.FaultNode && f.Urgent
	if !f.Urgent && !isClusterDown && !isNodeDown { // what was switched off on purpose is not urgent, but still down
		return
	}
	until := cmp.Or(f.Until, now)
	for start := fleet.Latest(f.Since, from).Truncate(time.Hour); start.Before(until); start = start.Add(time.Hour) {
		minutes := fleet.MinutesBetween(start, f.Since, until)
		markMinutes(h.At(f.ClusterID, start), minutes, isClusterDown)
		if f.ServerID != "" {
			markMinutes(h.At(f.ServerID, start), minutes, isNodeDown)
		}
	}
}

func markMinutes(h *fleet.Hour, minutes fleet.Minutes, down bool) {
	if down {
		h.Down |= minutes
	} else {
		h.Degraded |= minutes
	}
}

// List returns the hours in no particular order.
func (h *Hours) List() (all []fleet.Hour) {
	for _, hour := range h.byKey {
		all = append(all, *hour)
	}
	return all
}

// Outage is a time without interruption in which a cluster or a server was down or degraded.
type Outage struct {
	From, Until time.Time
	Down        bool // otherwise degraded
}

// Outages returns the outages in a subject's hours, which must be sorted oldest first.
func Outages(hours []fleet.Hour) (all []Outage) {
	for _, h := range hours {
		for minute := range 60 {
			down := h.Down.Has(minute)
			if !down && !h.Degraded.Has(minute) {
				continue
			}
			at := h.Start.Add(time.Duration(minute) * time.Minute)
			if last := len(all) - 1; last >= 0 && all[last].Down == down && all[last].Until.Equal(at) {
				all[last].Until = at.Add(time.Minute)
			} else {
				all = append(all, Outage{at, at.Add(time.Minute), down})
			}
		}
	}
	return all
}
