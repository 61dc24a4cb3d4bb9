package cli

import (
	"testing"
	"time"
)

func TestAuditAcceptsANegativeDurationAsReleased(t *testing.T) {
	now := time.Now()
	if got, err := parsePastTime("until", "-1h", now); err != nil || !got.Equal(now.Add(time.Hour)) {
		t.Errorf("got %v, %v; want an hour after %v", got, err, now)
	}
}
