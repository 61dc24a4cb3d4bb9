package operation

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (r *Runner) NodeDetails(ctx context.Context, s fleet.Server, parts ...talos.Part) (details client.NodeInside, err error) {
	ctx, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	node, err := r.connectIfNode(ctx, s)
	if err != nil {
		return details, err
	}
	defer node.Close()
	return node.Details(ctx, parts...)
}

// connectIfNode is like Connect but refuses a server that is not a node.
func (r *Runner) connectIfNode(ctx context.Context, s fleet.Server) (*talos.Node, error) {
	if !s.IsNode() {
		return nil, fleet.Errorf(fleet.Refused, "server %s is not a running node of a known cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("check its state: %s", fleet.Command("server show", s.Ref()))
	}
	return r.Connect(ctx, s)
}

// ControlService starts, stops or restarts a service of a node.
func (r *Runner) ControlService(ctx context.Context, actor string, s fleet.Server, serviceID, action string) error {
	ctx, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	node, err := r.connectIfNode(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	details, err := node.Details(ctx, talos.PartServices)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(details.Services, func(x client.NodeService) bool { return x.ID == serviceID })
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "node %s has no service %q", s.Hostname(), serviceID).WithHint("list its services: %s", fleet.Command("node services", s.Ref()))
	}
	if allowed := details.Services[i].Can; !slices.Contains(allowed, action) {
		return fleet.Errorf(fleet.Refused, "Talos does not allow you to %s service %s", action, serviceID).WithHint("%s", serviceActionHint(s, allowed))
	}
	if err := node.ControlService(ctx, serviceID, action); err != nil {
		return err
	}
	return r.Audit(ctx, actor, "server.service", "server", s.ID, action+" service "+serviceID+" on "+s.Name)
}

func serviceActionHint(s fleet.Server, allowed []string) fleet.Advice {
	if len(allowed) > 0 {
		return fleet.Advicef("allowed actions: %s", strings.Join(allowed, ", "))
	}
	return fleet.Advicef("Talos restarts it automatically if it fails. To restart all services: %s", fleet.Command("server reboot", s.Ref()))
}

// Only files without secrets may be read. The per-process directories in /proc lead to all other files.
var (
	readableDirs = []string{"/proc/", "/sys/", "/usr/", "/var/log/", "/etc/"}
	secretPaths  = regexp.MustCompile(`^/proc/(\d+|self|thread-self|kcore|kmsg)(/|$)|^/etc/(kubernetes|ssl|ssh|cri|machine-id)(/|$)|^/sys/kernel/debug(/|$)`)
)

// ReadNodeFile reads a file from a node. It refuses paths that may hold secrets, and redacts those of clusters and patches elsewhere.
func (r *Runner) ReadNodeFile(ctx context.Context, s fleet.Server, name string) ([]byte, error) {
	name = path.Clean("/" + strings.TrimSpace(name))
	entry := store.AuditEntry{Action: "server.read-file", Kind: "server", ObjectID: s.ID, Text: "read " + name + " on " + s.Name}
	inReadableDir := slices.ContainsFunc(readableDirs, func(dir string) bool { return strings.HasPrefix(name, dir) })
	if !inReadableDir || secretPaths.MatchString(name) {
		entry.Result = store.AuditRefused
		if err := r.Store.AddAuditEntry(ctx, entry); err != nil {
			return nil, err
		}
		return nil, fleet.Errorf(fleet.Refused, "%s may contain secrets", name).
			WithHint("only files under %s can be read. For others, use your own talosconfig: %s", strings.Join(readableDirs, ", "), fleet.ExternalCommand("talosctl -n %s read %s", s.Address(), name))
	}
	ctx, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	node, err := r.connectIfNode(ctx, s)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	text, err := node.ReadFile(ctx, name)
	if kind := fleet.KindOf(err); err != nil && kind != fleet.Unavailable {
		return nil, fleet.Errorf(kind, "node %s: %s", s.Hostname(), talos.ErrorText(err))
	}
	if err != nil {
		return nil, err
	}
	redactSecrets, err := r.Renderer.RedactFunc(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.Store.AddAuditEntry(ctx, entry); err != nil {
		return nil, err
	}
	return redactSecrets(text), nil
}

// StreamNodeLog calls emit for the last lines of a node's log and, with follow, for each new line. See talos.Node.StreamLogs.
func (r *Runner) StreamNodeLog(ctx context.Context, s fleet.Server, source string, tailLines int32, follow bool, emit func(line string) error) error {
	node, err := r.connectIfNode(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	switch source {
	case "events":
		return node.StreamEvents(ctx, tailLines, func(e client.NodeEvent) error { return emit(e.Kind + "  " + e.Text) })
	case "kernel":
		return streamKernelLog(ctx, node, int(tailLines), follow, emit)
	}
	err = node.StreamLogs(ctx, source, tailLines, follow, emit)
	if talos.IsRejectedByNode(err) {
		return fleet.Errorf(fleet.NotFound, "node %s has no log for %q", s.Hostname(), source).
			WithHint("specify a service (%s) or a container ID (%s)", fleet.Command("node services", s.Ref()), fleet.Command("node containers", s.Ref()))
	}
	return err
}

// streamKernelLog selects the last lines itself, because Talos returns either the whole kernel log or none of it.
func streamKernelLog(ctx context.Context, node *talos.Node, tailLines int, follow bool, emit func(string) error) error {
	var lines []string
	if err := node.StreamLogs(ctx, "kernel", -1, false, func(line string) error {
		lines = append(lines, line)
		return nil
	}); err != nil {
		return err
	}
	if tailLines >= 0 {
		lines = lines[max(0, len(lines)-tailLines):]
	}
	for _, line := range lines {
		if err := emit(line); err != nil {
			return err
		}
	}
	if !follow {
		return nil
	}
	return node.StreamLogs(ctx, "kernel", 0, true, emit)
}
