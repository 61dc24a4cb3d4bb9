package hetzner

import (
	"crypto/subtle"
	"net"
	"net/http"
	"sync"
	"time"
	_ "time/tzdata" // Robot shows times of Europe/Berlin, on machines without a zone database too

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Login is a webservice user. It owns the dedicated machines whose Spec.Project equals its User.
type Login struct {
	User     string // "#ws+XXXXXXXX"
	Password string
}

// BlockedResponse selects the response to a source that is blocked for wrong passwords. Hetzner does not document it.
type BlockedResponse int

const (
	BlockedUnauthorized BlockedResponse = iota // 401, even with the right password
	BlockedForbidden                           // 403 without a body
	BlockedDropped                             // the connection breaks
)

// RobotOptions configures the webservice. The zero value has no logins.
type RobotOptions struct {
	Logins []Login
	Now    func() time.Time // nil: time.Now
	// Blocked is the response that a source gets for ten minutes after three wrong passwords.
	Blocked BlockedResponse
	// DocumentedEmptyLists returns 404 for every empty list, as documented. Otherwise /server, /vswitch and /rdns return 200 [],
	// as observed.
	DocumentedEmptyLists bool
	// RejectSecondActivation responds to a second activation with 409 BOOT_ALREADY_ENABLED. Otherwise the second replaces the
	// first. The real behaviour has not been measured.
	RejectSecondActivation bool
	// SoftwareReset selects the machines that have the reset types sw, hw and man, and no power state. The others have power,
	// power_long, hw and man.
	SoftwareReset func(*world.Machine) bool
	// Limits overrides the calls per hour for groups such as "POST /reset"; -1 means unlimited.
	Limits map[string]int
	// PowerLag is the simulated time until a power change shows; 0 means 15 s. The real lag has not been measured.
	PowerLag time.Duration
	// VSwitchTime and FirewallTime are the simulated durations of changes; 0 means 20 s and 30 s.
	VSwitchTime, FirewallTime time.Duration
}

// RobotFaults lists failures to inject into the whole webservice. The zero value injects none.
type RobotFaults struct {
	Maintenance  bool // everything answers 503
	VSwitchFails int  // number of servers that end as "failed" when added to a vSwitch
}

// Robot simulates the webservice for dedicated servers. Use Inject to make single requests fail.
type Robot struct {
	faultList
	world  *world.World
	o      RobotOptions
	berlin *time.Location
	routes []robotRoute

	mu          sync.Mutex // guards all below
	robotFaults RobotFaults
	accounts    map[string]*account
	sources     map[string]*sourceState
}

// account is the state of one Login.
type account struct {
	Login
	windows    map[string]*rateWindow
	counts     map[string]CallCount
	servers    map[*world.Machine]*dedicatedServer
	keys       []*robotKey
	vswitches  []*vswitch
	ptrRecords map[string]string // address -> PTR
	nextID     int64
}

// sourceState tracks failed logins from one client address.
type sourceState struct {
	failedLogins int
	blockedUntil time.Time
}

// robotCall is a request being handled. Robot.mu is held.
type robotCall struct {
	*account
	now  time.Time
	args []string // path variables
	form form
}

// NewRobot returns a webservice for the machines of w.
func NewRobot(w *world.World, o RobotOptions) *Robot {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.SoftwareReset == nil {
		o.SoftwareReset = func(*world.Machine) bool { return false }
	}

	if o.PowerLag == 0 {
		o.PowerLag = 15 * time.Second
	}
	if o.VSwitchTime == 0 {
		o.VSwitchTime = 20 * time.Second
	}

	if o.FirewallTime == 0 {
		o.FirewallTime = 30 * time.Second
	}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		panic(err) // tzdata is embedded
	}

	r := &Robot{world: w, o: o, berlin: berlin, accounts: map[string]*account{}, sources: map[string]*sourceState{}}
	r.routes = r.allRoutes()
	for _, l := range o.Logins {
		r.accounts[l.User] = &account{
			Login: l, windows: map[string]*rateWindow{}, counts: map[string]CallCount{},
			servers: map[*world.Machine]*dedicatedServer{}, ptrRecords: map[string]string{}, nextID: 4321,
		}
	}
	return r
}

// WithLock calls f while no request is being handled.
func (r *Robot) WithLock(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// SetFaults calls change to modify the webservice's faults under its lock.
func (r *Robot) SetFaults(change func(*RobotFaults)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.robotFaults)
}

// CallCounts returns a login's call counts by group, such as "POST /reset".
func (r *Robot) CallCounts(user string) map[string]CallCount {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]CallCount{}
	if a := r.accounts[user]; a != nil {
		for k, v := range a.counts {
			counts[k] = v
		}
	}
	return counts
}

func (r *Robot) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	fault := r.takeFault(req.Method, req.URL.Path, 0)
	if !fault.waitDelay(req.Context()) {
		return
	}
	w.Header().Set("Server", "Apache")
	resp, encoded := r.handleAndEncode(req, fault)
	defer func() { // the effect happens even if the connection breaks
		if resp.after != nil {
			resp.after()
		}
	}()
	resp.send(w, "application/json; charset=utf-8", encoded, fault.Body)
}

// handleAndEncode does the part of a request that needs the lock. That includes encoding, because responses point into the state.
func (r *Robot) handleAndEncode(req *http.Request, fault Fault) (response, []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	resp := r.handle(req, fault)
	return resp, resp.encode()
}

// handle follows the real Robot's order: maintenance, authentication, route, rate limit, handler.
func (r *Robot) handle(req *http.Request, fault Fault) response {
	if r.robotFaults.Maintenance {
		return response{status: http.StatusServiceUnavailable, html: "<html><body><h1>Service Temporarily Unavailable</h1></body></html>"}
	}
	acc, errResp := r.authenticate(req)
	if acc == nil {
		return errResp
	}
	if fault.Status != 0 {
		return faultResponse(fault)
	}
	route, args := r.findRoute(req)
	if route == nil {
		return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "Not Found")
	}
	if refused, ok := r.takeRateLimit(acc, route.group); !ok {
		return refused
	}
	f, err := readForm(req)
	if err != nil {
		return invalidInput(nil, []string{"body"})
	}
	return route.handle(&robotCall{account: acc, now: r.o.Now(), args: args, form: f})
}

// authenticate checks the source address and the credentials, before any lookup.
func (r *Robot) authenticate(req *http.Request) (*account, response) {
	host, _, _ := net.SplitHostPort(req.RemoteAddr)
	source := r.sources[host]
	if source == nil {
		source = &sourceState{}
		r.sources[host] = source
	}

	if r.o.Now().Before(source.blockedUntil) {
		switch r.o.Blocked {
		case BlockedForbidden:
			return nil, response{status: http.StatusForbidden}
		case BlockedDropped:
			panic(http.ErrAbortHandler)
		}
		return nil, unauthorizedResponse()
	}

	user, pass, given := req.BasicAuth()
	acc := r.accounts[user]
	if acc != nil && subtle.ConstantTimeCompare([]byte(pass), []byte(acc.Password)) == 1 {
		source.failedLogins = 0
		return acc, response{}
	}

	if given {
		source.failedLogins++
	}
	if source.failedLogins >= 3 {
		source.failedLogins, source.blockedUntil = 0, r.o.Now().Add(10*time.Minute)
	}
	return nil, unauthorizedResponse()
}

func (r *Robot) findRoute(req *http.Request) (*robotRoute, []string) {
	path := pathSegments(req.URL.EscapedPath())
	for i, route := range r.routes {
		if args, ok := matchPath(route.path, path); ok && route.method == req.Method {
			return &r.routes[i], args
		}
	}
	return nil, nil
}

// formatTime formats a time as Robot does: in Berlin time, without a zone.
func (r *Robot) formatTime(t time.Time) string { return t.In(r.berlin).Format(time.DateTime) }

type robotErrorBody struct {
	Status  int    `json:"status"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

func robotErrorResponse(status int, code, message string) response {
	return response{status: status, body: map[string]any{"error": robotErrorBody{status, code, message}}}
}

func unauthorizedResponse() response {
	resp := robotErrorResponse(http.StatusUnauthorized, "UNAUTHORIZED", "Unauthorized")
	resp.header = map[string]string{"WWW-Authenticate": `Basic realm="Robot Webservice"`}
	return resp
}

// invalidInput returns an error that names the missing and invalid parameters. An empty list is null.
func invalidInput(missing, invalid []string) response {
	type body struct {
		robotErrorBody
		Missing []string `json:"missing"`
		Invalid []string `json:"invalid"`
	}
	e := body{robotErrorBody{http.StatusBadRequest, "INVALID_INPUT", "invalid input"}, missing, invalid}
	return response{status: http.StatusBadRequest, body: map[string]any{"error": e}}
}

func faultResponse(f Fault) response {
	if f.Code == "" {
		return response{status: f.Status, html: "<html><body>" + http.StatusText(f.Status) + "</body></html>"}
	}
	return robotErrorResponse(f.Status, f.Code, f.Message)
}
