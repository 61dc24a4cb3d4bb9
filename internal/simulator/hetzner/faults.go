package hetzner

import (
	"context"
	"encoding/json"
	"path"
	"sync"
	"time"
)

// BodyFault is a way to damage the response to a request that did take effect.
type BodyFault int

const (
	Intact       BodyFault = iota
	Malformed              // invalid JSON in an otherwise normal response
	Truncated              // the connection breaks in the middle of the body
	Dropped                // the connection breaks before the response
	PartialPage            // a listing lacks its second half, with unchanged totals
	EmptyListing           // a listing is empty
)

// Fault changes the responses to matching requests. Zero fields have no effect.
type Fault struct {
	Method string        // "" matches every method
	Path   string        // path.Match pattern, such as "/boot/*/rescue", without the Cloud's /v1; "" matches all
	Page   int           // of a Cloud listing; 0 matches all
	Times  int           // number of requests; 0: one, -1: all until ClearFaults
	Delay  time.Duration // before the response, in real time

	Status  int    // respond with this error and do nothing
	Code    string // error code; "": an error without the protocol's body
	Message string
	Applied bool // the Cloud carries the request out before it responds with Status, as behind a gateway that times out

	Body BodyFault

	// BeforeSend runs after the Cloud has built its response and before the client receives it, to change the world between two
	// calls. Pages are numbered, so adding or removing a server shifts all later ones.
	BeforeSend func()
}

// faultList holds injected faults. The first match wins.
type faultList struct {
	mu  sync.Mutex
	all []*Fault
}

// Inject adds a fault for matching requests.
func (f *faultList) Inject(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if fault.Times == 0 {
		fault.Times = 1
	}
	f.all = append(f.all, &fault)
}

func (f *faultList) ClearFaults() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = nil
}

// takeFault consumes and returns the fault that matches a request, or the zero Fault.
func (f *faultList) takeFault(method, urlPath string, page int) Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fault := range f.all {
		if fault.Times == 0 || fault.Method != "" && fault.Method != method || fault.Page != 0 && fault.Page != page {
			continue
		}
		if matched, err := path.Match(fault.Path, urlPath); fault.Path != "" && (err != nil || !matched) {
			continue
		}
		if fault.Times > 0 {
			fault.Times--
		}
		return *fault
	}
	return Fault{}
}

// waitDelay returns false if the client disconnects first.
func (f Fault) waitDelay(ctx context.Context) bool {
	if f.Delay <= 0 {
		return true
	}
	t := time.NewTimer(f.Delay)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// apply damages an encoded body.
func (f BodyFault) apply(body []byte) []byte {
	switch f {
	case Malformed:
		return append([]byte(`{"oops":[`), body...)
	case PartialPage:
		return truncateLists(body, func(n int) int { return n / 2 })
	case EmptyListing:
		return truncateLists(body, func(int) int { return 0 })
	}
	return body
}

// truncateLists shortens a listing, which is either the whole body (Robot) or one of its fields (Cloud).
func truncateLists(body []byte, keep func(n int) int) []byte {
	var list []json.RawMessage
	if json.Unmarshal(body, &list) == nil && list != nil {
		short, _ := json.Marshal(list[:keep(len(list))])
		return short
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(body, &object) != nil {
		return body
	}
	for k, v := range object {
		if json.Unmarshal(v, &list) == nil && list != nil {
			object[k], _ = json.Marshal(list[:keep(len(list))])
		}
	}
	short, _ := json.Marshal(object)
	return short
}
