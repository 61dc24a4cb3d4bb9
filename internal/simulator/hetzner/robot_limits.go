package hetzner

import (
	"net/http"
	"time"
)

// rateWindow counts a group's calls in the hour that began with its first call.
type rateWindow struct {
	start time.Time
	calls int
}

// robotLimits returns the documented calls per hour. A group is a method plus the first path segment; groups without a method,
// such as /boot, count all methods together.
func robotLimits() map[string]int {
	return map[string]int{
		"GET /": 500, "GET /server": 200, "POST /server": 200, "DELETE /server": 200, "/boot": 500,
		"GET /reset": 500, "POST /reset": 50, "GET /wol": 500, "POST /wol": 10,
		"GET /key": 500, "POST /key": 200, "DELETE /key": 200,
		"GET /vswitch": 500, "POST /vswitch": 100, "DELETE /vswitch": 100,
		"/ip": 5000, "/subnet": 5000, "/rdns": 500, "/firewall": 500,
		"GET /failover": 100, "POST /failover": 50, "DELETE /failover": 50, "/traffic": 200, "/order": 500,
	}
}

// takeRateLimit counts a call against its group, or returns an error response and false. Robot uses 403 for this, not the usual
// 429. The documentation calls the limit max_request and real responses call it max_requests; clients read either.
func (r *Robot) takeRateLimit(acc *account, group string) (response, bool) {
	const interval = time.Hour
	limit, known := r.o.Limits[group]
	if !known {
		limit = robotLimits()[group]
	}

	w, now := acc.windows[group], r.o.Now()
	if w == nil || !now.Before(w.start.Add(interval)) {
		w = &rateWindow{start: now}
		acc.windows[group] = w
	}

	count := acc.counts[group]
	defer func() { acc.counts[group] = count }()
	if limit < 0 || w.calls < limit {
		w.calls++
		count.Calls++
		return response{}, true
	}

	count.Refused++
	type body struct {
		robotErrorBody
		MaxRequests int `json:"max_requests"`
		MaxRequest  int `json:"max_request"`
		Interval    int `json:"interval"`
	}
	e := body{robotErrorBody{http.StatusForbidden, "RATE_LIMIT_EXCEEDED", "rate limit exceeded"}, limit, limit, int(interval.Seconds())}
	return response{status: http.StatusForbidden, body: map[string]any{"error": e}}, false
}
