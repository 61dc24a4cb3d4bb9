package hetzner

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"path"
	"strings"
	"time"
)

// CloudFaults lists failures to inject into the whole API, and variants of its behaviour. The zero value injects none.
// Durations are simulated.
type CloudFaults struct {
	ActionFails   int    // number of actions that fail without effect
	CreationFails int    // number of create_server actions that fail, and leave a server that is off with an empty disk
	AttachFails   int    // number of attach_to_network actions that fail
	ActionCode    string // the error code of all three; "": unknown_error

	CreationTime time.Duration // of create_server; 0: 4 s
	ListLag      time.Duration // listings lack servers that are younger; their IDs work, and their names are taken

	// QueuesActions makes a busy server accept actions, run them in order, and not show as locked, as was measured in 2026. The
	// default is 423, as older reports have it.
	QueuesActions bool

	// Flaky is the share of requests to create or delete a server that fail, before or after they took effect. Seed decides which.
	Flaky float64
	Seed  uint64
	draws uint64
}

// flakyFaults are the ways in which a flaky request fails. None tells the client whether it took effect.
var flakyFaults = []Fault{
	{Status: http.StatusBadGateway},
	{Status: http.StatusGatewayTimeout},
	{Status: http.StatusGatewayTimeout, Applied: true},
	{Status: http.StatusInternalServerError, Code: "server_error", Message: "internal server error", Applied: true},
	{Body: Dropped},
	{Body: Truncated},
}

// faultFor returns the injected fault that matches a request, or else one by chance, or the zero Fault.
func (cl *Cloud) faultFor(req *http.Request) Fault {
	urlPath := strings.TrimPrefix(req.URL.Path, "/v1")
	fault := cl.takeFault(req.Method, urlPath, parsePositive(req.URL.Query().Get("page"), 1))
	creates := req.Method == http.MethodPost && urlPath == "/servers"
	deletes := req.Method == http.MethodDelete && path.Dir(urlPath) == "/servers"
	if fault.Method != "" || fault.Path != "" || fault.Status != 0 || fault.Body != Intact || !creates && !deletes {
		return fault
	}
	cl.SetFaults(func(f *CloudFaults) {
		f.draws++
		if r := rand.New(rand.NewPCG(f.Seed, f.draws)); r.Float64() < f.Flaky {
			fault = flakyFaults[r.IntN(len(flakyFaults))]
		}
	})
	return fault
}

// takeActionError returns the error code with which a new action will end, or "".
func (f *CloudFaults) takeActionError(command string) string {
	switch {
	case command == "create_server" && f.CreationFails > 0:
		f.CreationFails--
	case command == attachCommand && f.AttachFails > 0:
		f.AttachFails--
	case f.ActionFails > 0:
		f.ActionFails--
	default:
		return ""
	}
	return cmp.Or(f.ActionCode, "unknown_error")
}
