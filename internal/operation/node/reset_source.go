package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that another tool has installed may boot with talos.config=URL, which no reset removes. Wiped, it asks there for hours, never reaches
// maintenance mode, and opens no port. A node with a machine config opens its API seconds after its network is up. So a server that is up
// and refuses connections for minutes has no config. Source: talos internal/app/machined/pkg/controllers/config/acquire.go.

const (
	refusalLook = 10 * time.Second
	// enoughRefusals take three minutes. A reset that fails closes the API for up to a minute for each volume that it cannot lock.
	enoughRefusals = 18
)

// foreignSource returns the host that a node will ask for a machine config after its reset, "" if that is this program or nobody. The rest of
// the URL is left out because it may have secrets.
func (o *Operations) foreignSource(ctx context.Context, s fleet.Server, p wipePlan) string {
	if !slices.Contains(p.Volumes, stateful) {
		return ""
	}
	node, err := o.Connect(ctx, s)
	if err != nil {
		return ""
	}
	defer node.Close()
	var booted talos.Booted
	_ = talos.Look(ctx, func(ctx context.Context) (err error) { // without an answer, only the other proofs count
		booted, err = node.Booted(ctx)
		return err
	})

	source := sourceOf(booted.Arguments)
	if o.isOwnSource(source) {
		return ""
	}
	_, rest, _ := strings.Cut(source, "://")
	if u, err := url.Parse("//" + rest); err == nil {
		return u.Host
	}
	return ""
}

// isOwnSource reports whether a node that asks a URL for its machine config asks this program.
func (o *Operations) isOwnSource(source string) bool {
	return o.URL != "" && strings.HasPrefix(source, o.URL+"/config?")
}

// awaitAskingElsewhere waits until a server has been up without an API for so long that it has no machine config. It counts looks and not
// time, because nobody knows what the server did while this program was down.
func (o *Operations) awaitAskingElsewhere(ctx context.Context, run *workflow.Run, in operation.Request, door operation.TalosProbe, before beforeReset) error {
	s, was := in.Server, before.Refusals
	before.Refusals = 0
	if errors.Is(door.Err, syscall.ECONNREFUSED) {
		before.Refusals = was + 1
	}

	what := "to show that it is wiped: then it asks " + before.Source + " for a machine config, and is up without an API for " + fleet.FormatDuration(enoughRefusals*refusalLook)
	if before.Refusals >= enoughRefusals {
		doubt := o.doubtAsking(ctx, in)
		if doubt == "" {
			run.Log(ctx, "%s is wiped: it is up and opens no API, as a Talos that waits for its machine config", s.Name)
			run.Warn(ctx, "%s keeps asking %s for a machine config until it is installed again: with one from there, it would join the cluster again", s.Name, before.Source)
			return nil
		}
		what = "to show that it is wiped (" + doubt + ")"
	}
	if before.Refusals != was {
		if err := run.Set(ctx, beforeResetKey, before); err != nil {
			return err
		}
	}
	return o.notWipedYet(run, s, what, refusalLook)
}

// doubtAsking returns why the machine that refuses connections at a server's address may not be its wiped Talos, "" if nothing says so.
func (o *Operations) doubtAsking(ctx context.Context, in operation.Request) string {
	s := in.Server
	if o.answersSSH(ctx, s) {
		return "a system with SSH answers at " + s.Address() + ", and Talos has none"
	}
	if power, err := o.powerOf(ctx, s); err != nil || power == fleet.PowerOff {
		return "its provider does not say that it is on"
	}
	lives, err := o.Etcd.SignOfLife(ctx, in.Cluster, etcd.Member{Hostname: s.Hostname()})
	switch {
	case lives != "":
		return "Kubernetes says that its node is Ready"
	case err != nil && !in.Options.(taking).LosesQuorum():
		return "Kubernetes does not say whether its node still runs"
	}
	return ""
}

func (o *Operations) answersSSH(ctx context.Context, s fleet.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, operation.ProbeTimeout)
	defer cancel()
	dial := o.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(s.Address(), strconv.Itoa(cmp.Or(s.SSHPort(), o.SSHPort, 22))))
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// configuredAgain returns the error for a wiped server that got a machine config from another source.
func configuredAgain(s fleet.Server, run *workflow.Run) error {
	return fleet.Errorf(fleet.Refused, "server %s was wiped, and is a node again: its Talos got a machine config from its user data, or from the tool that installed it", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
		WithHint("remove the config there, then: %s. Or wipe Talos as well: %s, then %s", operation.RetryCommand(run), fleet.Command("server reset", s.Name, "--whole-disk"), fleet.UnassignCommand(s.Name))
}
