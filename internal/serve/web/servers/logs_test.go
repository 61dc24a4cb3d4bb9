package servers

import (
	"net/url"
	"testing"
)

func TestALogFilterKeepsEqualTimes(t *testing.T) {
	q, err := logsFilter{From: "2027-01-31T13:00", To: "2027-01-31T13:00"}.toSearchQuery()
	if q.Since.IsZero() || !q.Since.Equal(q.Until) {
		t.Errorf("got %v to %v, %v", q.Since, q.Until, err)
	}
}

func TestALogSourceSurvivesItsURL(t *testing.T) {
	const source = "a&b+c #d"
	u, err := url.Parse(string(servicesData{}.logURL(source)))
	if err != nil || u.Query().Get("log") != source {
		t.Errorf("got %v, %v", u, err)
	}
}
