package term

import (
	"testing"
	"time"
	_ "time/tzdata" // machines of tests may have none
)

// Times must be correct for the zone in their column's header, in summer and in winter.
func TestALocalTimeMatchesTheStatedZone(t *testing.T) {
	before := time.Local
	defer func() { time.Local = before }()
	var err error
	if time.Local, err = time.LoadLocation("Europe/Berlin"); err != nil {
		t.Fatal(err)
	}
	winter, summer := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC), time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	now := &Table{Now: winter}
	for want, got := range map[string]string{
		"TIME (CET)":                       now.TimeHeader("TIME"),
		"2026-12-01 13:00:00":              FormatLocalTime(winter, winter, time.DateTime),
		"2026-07-01 14:00:00 CEST":         FormatLocalTime(summer, winter, time.DateTime),
		"0s ago (2026-12-01 13:00:00 CET)": now.Ago(winter),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
