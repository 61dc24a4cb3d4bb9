package move

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

//go:embed server.sh
var serverScript string

// asRoot runs a script as root. It passes SSH_CONNECTION on, which sudo would drop.
const asRoot = `sudo=; [ "$(id -u)" = 0 ] || { sudo="sudo -n"; $sudo true || exit 77; }; exec $sudo env SSH_CONNECTION="$SSH_CONNECTION" sh -c "$@"`

// Exit codes of a step.
const (
	exitNotRoot = 77
	exitSSH     = 255 // ssh itself failed
)

// server is an SSH destination, as the user's ssh program understands it.
type server string

func (s server) validate() error {
	if s == "" || strings.HasPrefix(string(s), "-") || strings.ContainsFunc(string(s), func(r rune) bool { return r <= ' ' }) {
		return fleet.Errorf(fleet.Invalid, "%q is not an SSH destination", string(s)).
			WithHint("use USER@SERVER, ssh://USER@SERVER:PORT, or a host from ~/.ssh/config")
	}
	return nil
}

// facts are the NAME=VALUE lines that a step printed. A name may have several values.
type facts map[string][]string

func (f facts) get(name string) string { return cmp.Or(f[name]...) }

// run runs a step of server.sh for the attempt with this ID.
func (s server) run(ctx context.Context, step, id string, stdin io.Reader) (facts, error) {
	var words []string
	for _, word := range []string{"sh", "-c", asRoot, "sh", serverScript, "sh", step, id} {
		words = append(words, fleet.ShellQuote(word))
	}
	cmd := exec.CommandContext(ctx, "ssh", "-T", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=15", "--", string(s), strings.Join(words, " "))
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	cmd.WaitDelay = 10 * time.Second // a shared connection (ControlPersist) may keep the pipes open

	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		return nil, s.explain(err, strings.TrimSpace(stderr.String()))
	}

	f := facts{}
	for line := range strings.Lines(stdout.String()) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			f[name] = append(f[name], value)
		}
	}
	if f.get("done") != step {
		return nil, fleet.Errorf(fleet.Unavailable, "%s did not run the command that was sent", s).WithHint("the user needs a shell, without a forced command")
	}
	return f, nil
}

func (s server) explain(err error, stderr string) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	why := cmp.Or(stderr, err.Error())
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return fleet.Errorf(fleet.NotFound, "ssh is not installed on the local machine").WithHint("install the OpenSSH client")
	case !ok:
		return err
	case exit.ExitCode() == exitSSH:
		return fleet.Errorf(fleet.Unavailable, "ssh %s: %s", s, why).WithHint("check that this works: ssh %s true", s)
	case exit.ExitCode() == exitNotRoot:
		return fleet.Errorf(fleet.Forbidden, "%s is not root, and cannot use sudo without a password: %s", s, why).
			WithHint("log in as root, or give the user NOPASSWD in sudoers")
	}
	return fleet.Errorf(fleet.Unavailable, "on %s: %s", s, why)
}
