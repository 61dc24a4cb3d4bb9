package app

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/store"
)

// NodeLogSettings configure the receiver of node logs.
type NodeLogSettings struct {
	Listen    string         // "" disables the receiver
	AllowFrom []netip.Prefix // allowed in addition to nodes
	MaxBytes  int64          // disk space limit
	MaxAge    time.Duration
	ForwardTo string // "" disables forwarding
}

func (p *settingsParser) parseNodeLogs() NodeLogSettings {
	return NodeLogSettings{
		Listen: p.values["node-logs-listen"], AllowFrom: p.parseNetworks("node-logs-from"), MaxBytes: p.parseByteSize("node-logs-size", 100_000_000),
		MaxAge: p.parseDuration("node-logs-keep", time.Hour), ForwardTo: p.parseForwardTarget("node-logs-forward"),
	}
}

// parseForwardTarget validates and returns the address that logs are forwarded to.
func (p *settingsParser) parseForwardTarget(name string) string {
	to := p.values[name]
	if to == "" {
		return ""
	}
	if _, err := logs.NewForwarder(to, nil, nil, nil); err != nil {
		p.fail(name, "%v", err)
	}
	if p.values["node-logs-listen"] == "" {
		p.fail(name, "requires node-logs-listen")
	}
	return to
}

// newLogReceiver opens the store of node logs and returns its receiver, or nil if node logs are disabled.
func (a *App) newLogReceiver(dial logs.DialFunc) *logs.Receiver {
	s := a.Settings.NodeLogs
	if s.Listen == "" {
		return nil
	}
	logStore := &logs.Store{Dir: filepath.Join(a.Settings.DataDir, "logs"), MaxBytes: s.MaxBytes, MaxAge: s.MaxAge, Log: a.log, Now: time.Now}
	if err := logStore.Open(); err != nil {
		a.log.Warn("cannot read some node logs", "folder", logStore.Dir, "error", err)
	}
	r := &logs.Receiver{Store: logStore, AllowFrom: s.AllowFrom, Log: a.log, ListNodes: func(ctx context.Context) ([]logs.Node, error) { return listLogSenders(ctx, a.Store) }}
	if s.ForwardTo != "" {
		client := &http.Client{Timeout: time.Minute, Transport: newTransport(dial)}
		r.Forwarder, _ = logs.NewForwarder(s.ForwardTo, client, a.Operations.Dial, a.log) // already validated with the settings
	}
	return r
}

// listLogSenders returns the servers that are assigned to a cluster.
func listLogSenders(ctx context.Context, db *store.Store) (out []logs.Node, err error) {
	clusters, err := db.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	all, err := db.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	for _, v := range all {
		if v.Assignment.Assigned() {
			names := slices.Compact([]string{v.Name, v.Hostname(), clusters[v.Assignment.ClusterID] + "/" + v.Hostname()})
			out = append(out, logs.Node{ID: v.ID, Name: v.Name, Cluster: v.Assignment.ClusterID, Names: names, Addresses: sourceAddresses(v)})
		}
	}
	return out, err
}

// listenNodeLogs opens the listeners for node logs, if enabled, and returns the function that serves them.
func (a *App) listenNodeLogs() (serve func(context.Context), address string, err error) {
	if a.Logs == nil {
		return func(context.Context) {}, "", nil
	}
	addr := a.Settings.NodeLogs.Listen
	fail := func(err error) error {
		return fleet.Errorf(fleet.Invalid, "setting node-logs-listen (NODE_LOGS_LISTEN): %w", err).WithHint("choose another address: --node-logs-listen :5044")
	}
	l, packets, err := a.openLogSockets(addr)
	if err != nil {
		return nil, "", fail(err)
	}
	return func(ctx context.Context) {
		var running sync.WaitGroup
		storeCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
		running.Go(func() { panics.Supervise(storeCtx, a.log, "node logs", a.Logs.Store.Run) })
		if a.Logs.Forwarder != nil {
			forward := func(ctx context.Context) { a.Logs.Forwarder.Run(ctx, a.Logs.Store) }
			running.Go(func() { panics.Supervise(ctx, a.log, "forward node logs", forward) })
		}
		if err := a.Logs.Serve(ctx, l, packets); err != nil {
			a.log.Error("the node log receiver stopped", "error", err)
		}
		stop() // the store stops last, so that it flushes everything
		running.Wait()
	}, l.Addr().String(), nil
}

// openLogSockets listens on addr for TCP and UDP, unless Options.ListenLogs overrides it.
func (a *App) openLogSockets(addr string) (net.Listener, *net.UDPConn, error) {
	if a.listenLogs != nil {
		l, err := a.listenLogs()
		return l, nil, err
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	packets, err := net.ListenPacket("udp", l.Addr().String())
	if err != nil {
		l.Close()
		return nil, nil, err
	}
	return l, packets.(*net.UDPConn), nil
}
