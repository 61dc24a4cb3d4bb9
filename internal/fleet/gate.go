package fleet

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Gate is a user-defined condition of a cluster that must hold before a roll-out moves on to the next node.
type Gate struct {
	ClusterID string    `json:"-"`
	Name      string    `json:"-"`
	CreatedAt time.Time `json:"-"`

	Check GateCheck `json:"check"`
	// For GateObject: the objects to check, and the CEL expression that must be true of each.
	Kind       string `json:"kind,omitempty"` // API version and kind: apps/v1/Deployment
	Namespace  string `json:"namespace,omitempty"`
	Object     string `json:"object,omitempty"` // name of the object
	Selector   string `json:"selector,omitempty"`
	Expression string `json:"expression,omitempty"`
	// For GateHTTP: the URL and the status that it must return.
	URL    string `json:"url,omitempty"`
	Status int    `json:"status,omitempty"`

	StableFor time.Duration `json:"for"`    // how long the check must pass without interruption
	Timeout   time.Duration `json:"within"` // after this, the roll-out asks a person
}

// GateCheck is the type of check that a gate runs.
type GateCheck string

const (
	GateNodes  GateCheck = "nodes"  // all nodes are Ready
	GatePods   GateCheck = "pods"   // no more pods are unready than before the roll-out
	GateEtcd   GateCheck = "etcd"   // etcd has its quorum, and no alarm
	GateObject GateCheck = "object" // an expression is true of objects in Kubernetes
	GateHTTP   GateCheck = "http"   // a URL returns the expected status
)

// Defaults and limits of Gate.StableFor and Gate.Timeout.
const (
	DefaultGateStableFor = 30 * time.Second
	DefaultGateTimeout   = 15 * time.Minute
	maxGateTimeout       = 24 * time.Hour
)

// Normalize fills in defaults and rejects a gate that could never pass. It does not parse the expression.
func (g *Gate) Normalize() error {
	if !dnsLabel.MatchString(g.Name) {
		return Errorf(Invalid, "%q is not a valid gate name", g.Name).WithHint("use lowercase letters, digits and dashes: shop-healthy")
	}
	if g.Check == "" {
		g.Check = g.inferCheck()
	}
	if g.StableFor == 0 {
		g.StableFor = DefaultGateStableFor
	}
	if g.Timeout == 0 {
		g.Timeout = max(DefaultGateTimeout, 2*g.StableFor)
	}
	if g.StableFor < 0 || g.Timeout <= g.StableFor || g.Timeout > maxGateTimeout {
		return Errorf(Invalid, "gate %s cannot pass for %s within a timeout of %s", g.Name, FormatDuration(g.StableFor), FormatDuration(g.Timeout)).WithHint("the timeout must be longer than that, and at most %s", FormatDuration(maxGateTimeout))
	}
	switch object, address := g.Kind+g.Namespace+g.Object+g.Selector+g.Expression != "", g.URL != "" || g.Status != 0; {
	case object && g.Check != GateObject || address && g.Check != GateHTTP:
		return Errorf(Invalid, "gate %s checks %s, and accepts no object or URL", g.Name, g.Check).WithHint("specify only one of them")
	case g.Check == GateNodes || g.Check == GatePods || g.Check == GateEtcd:
		return nil
	case g.Check == GateObject:
		return g.checkObject()
	case g.Check == GateHTTP:
		return g.checkURL()
	}
	return Errorf(Invalid, "gate %s has nothing to check", g.Name).WithHint("name it nodes, pods or etcd, or specify an object with an expression, or a URL")
}

// inferCheck derives the check from the fields that are set, or else from the gate's name.
func (g *Gate) inferCheck() GateCheck {
	switch {
	case g.URL != "":
		return GateHTTP
	case g.Kind != "" || g.Expression != "":
		return GateObject
	}
	return GateCheck(g.Name)
}

func (g *Gate) checkObject() error {
	if parts := strings.Split(g.Kind, "/"); len(parts) < 2 || len(parts) > 3 || strings.Contains("/"+g.Kind+"/", "//") {
		return Errorf(Invalid, "invalid object kind %q", g.Kind).WithHint("use the apiVersion and kind: apps/v1/Deployment, v1/Pod")
	}
	if g.Expression == "" {
		return Errorf(Invalid, "gate %s has no expression for the object", g.Name).WithHint("for example object.status.readyReplicas == object.spec.replicas")
	}
	if g.Object != "" && g.Selector != "" {
		return Errorf(Invalid, "gate %s has both an object name and a selector", g.Name).WithHint("specify only one of them")
	}
	return nil
}

func (g *Gate) checkURL() error {
	u, err := url.Parse(g.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return Errorf(Invalid, "gate %s: this is not an http or https URL", g.Name).WithHint("use a URL like https://shop.example.com/health")
	}
	if u.User != nil {
		return Errorf(Invalid, "gate %s: its URL contains a password, which every user could read", g.Name).WithHint("use a URL without a password")
	}
	if g.Status == 0 {
		g.Status = http.StatusOK
	}
	if g.Status < 100 || g.Status > 599 {
		return Errorf(Invalid, "gate %s: invalid HTTP status %d", g.Name, g.Status)
	}
	return nil
}

// Description returns the gate's condition for display.
func (g *Gate) Description() string {
	switch g.Check {
	case GateNodes:
		return "all nodes are Ready"
	case GatePods:
		return "the number of unready pods has not grown"
	case GateEtcd:
		return "etcd has quorum and no alarms"
	case GateHTTP:
		return g.URL + " returns " + strconv.Itoa(g.Status)
	}
	target := strings.TrimPrefix(g.Namespace+"/"+g.Object, "/")
	if g.Selector != "" {
		target = strings.TrimSpace(g.Namespace + " " + g.Selector)
	}
	return strings.TrimSpace(g.Kind[strings.LastIndex(g.Kind, "/")+1:]+" "+strings.TrimSuffix(target, "/")) + ": " + g.Expression
}
