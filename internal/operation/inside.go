package operation

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// What people see of a node is asked at the moment that they look, and never stored.

// insideTime is how long a node may take to answer all that is asked of it.
const insideTime = 10 * time.Second

// Inside asks a node for what it says of itself.
func (o *Runner) Inside(ctx context.Context, s fleet.Server, parts ...talos.Part) (in talos.Inside, err error) {
	ctx, cancel := context.WithTimeout(ctx, insideTime)
	defer cancel()
	node, err := o.nodeOf(ctx, s)
	if err != nil {
		return in, err
	}
	defer node.Close()
	return node.Inside(ctx, parts...)
}

// nodeOf opens the Talos of a server, if it is a node.
func (o *Runner) nodeOf(ctx context.Context, s fleet.Server) (*talos.Node, error) {
	if !s.IsNode() {
		return nil, fleet.Errorf(fleet.Refused, "server %s runs as no node of a cluster here", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("see what it is: %s", fleet.Command("server show", s.Name))
	}
	return o.OwnNode(ctx, s)
}

// Certificate is one that a node presents.
type Certificate struct {
	Of    string
	Until time.Time
}

// Certificates are those that a node presents at its ports.
func (o *Runner) Certificates(ctx context.Context, s fleet.Server) (all []Certificate) {
	for _, c := range servedByNodes() {
		if c.planes && s.Assignment.Role != fleet.ControlPlane {
			continue
		}
		if until, known := o.certificate(ctx, s, c.port); known {
			all = append(all, Certificate{c.what, until})
		}
	}
	return all
}

// ChangeService starts, stops or restarts a service of a node.
func (o *Runner) ChangeService(ctx context.Context, actor string, s fleet.Server, id, what string) error {
	ctx, cancel := context.WithTimeout(ctx, insideTime)
	defer cancel()
	node, err := o.nodeOf(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	in, err := node.Inside(ctx, talos.PartServices)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(in.Services, func(x talos.ServiceInside) bool { return x.ID == id })
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "node %s has no service %q", s.Hostname(), id).WithHint("see which it has: %s", fleet.Command("node services", s.Name))
	}
	if can := in.Services[i].Can; !slices.Contains(can, what) {
		return fleet.Errorf(fleet.Refused, "Talos lets nobody %s service %s", what, id).WithHint("%s", instead(s, can))
	}
	if err := node.ChangeService(ctx, id, what); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "server.service", "server", s.ID, what+" service "+id+" of "+s.Name)
}

func instead(s fleet.Server, can []string) fleet.Advice {
	if len(can) > 0 {
		return fleet.Advicef("it can be done: %s", strings.Join(can, ", "))
	}
	return fleet.Advicef("Talos restarts it by itself if it fails. To have all begin anew: %s", fleet.Command("server reboot", s.Name))
}

// Files that have no secrets. /proc has a folder for each process, by which one comes to all others.
var (
	openFolders = []string{"/proc/", "/sys/", "/usr/", "/var/log/", "/etc/"}
	closedFiles = regexp.MustCompile(`^/proc/(\d+|self|thread-self|kcore|kmsg)(/|$)|^/etc/(kubernetes|ssl|ssh|cri|machine-id)(/|$)|^/sys/kernel/debug(/|$)`)
)

// NodeFile reads a file of a node, unless it may have secrets.
func (o *Runner) NodeFile(ctx context.Context, s fleet.Server, name string) ([]byte, error) {
	name = path.Clean("/" + strings.TrimSpace(name))
	if closedFiles.MatchString(name) || !slices.ContainsFunc(openFolders, func(f string) bool { return strings.HasPrefix(name, f) }) {
		return nil, fleet.Errorf(fleet.Refused, "%s may have secrets", name).
			WithHint("files below %s can be read. For others, use your own access: %s", strings.Join(openFolders, ", "), fleet.ExternalCommand("talosctl -n %s read %s", s.Address(), name))
	}
	ctx, cancel := context.WithTimeout(ctx, insideTime)
	defer cancel()
	node, err := o.nodeOf(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	text, err := node.File(ctx, name)
	if kind := fleet.KindOf(err); err != nil && kind != fleet.Unavailable {
		return nil, fleet.Errorf(kind, "node %s: %s", s.Hostname(), talos.ErrorText(err))
	}
	return text, err
}

// NodeLines calls g for the last lines that a node has of a log, and with follow for each that comes. See talos.Node.Lines.
func (o *Runner) NodeLines(ctx context.Context, s fleet.Server, source string, last int32, follow bool, g func(line string) error) error {
	node, err := o.nodeOf(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	switch source {
	case "events":
		return node.Events(ctx, last, func(e talos.Event) error { return g(e.Kind + "  " + e.Text) })
	case "kernel":
		return kernelLines(ctx, node, int(last), follow, g)
	}
	err = node.Lines(ctx, source, last, follow, g)
	if talos.Answered(err) {
		return fleet.Errorf(fleet.NotFound, "node %s has no log of %q", s.Hostname(), source).
			WithHint("name a service (%s), or a container by its ID (%s)", fleet.Command("node services", s.Name), fleet.Command("node containers", s.Name))
	}
	return err
}

// kernelLines gives the last lines of the kernel, of which Talos gives all or none.
func kernelLines(ctx context.Context, node *talos.Node, last int, follow bool, g func(string) error) error {
	var lines []string
	if err := node.Lines(ctx, "kernel", -1, false, func(line string) error {
		lines = append(lines, line)
		return nil
	}); err != nil {
		return err
	}
	if last >= 0 {
		lines = lines[max(0, len(lines)-last):]
	}
	for _, line := range lines {
		if err := g(line); err != nil {
			return err
		}
	}
	if !follow {
		return nil
	}
	return node.Lines(ctx, "kernel", 0, true, g)
}
