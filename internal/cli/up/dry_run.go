package up

import (
	"context"
	"fmt"
	"os"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/localmanager"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// dryRunResult is the JSON output of --dry-run.
type dryRunResult struct {
	Cluster string       `json:"cluster"`
	Install []string     `json:"install,omitempty"` // existing servers
	Quote   client.Quote `json:"quote,omitzero"`
}

func (u *upRun) printDryRun(ctx context.Context, w upWork) (err error) {
	text := "Cluster " + u.cluster.Name + " has no servers to order or install."
	if w.hasChanges() {
		if text, err = u.describePlan(ctx, w); err != nil {
			return err
		}
	}
	if warning := w.tokenWarning(); warning != "" {
		text += "\n\n" + term.WrapText(warning+" This needs --share-token, or your consent at a prompt.", term.MaxTextWidth)
	}

	u.temporary.remove() // now, because a closed pipe would end this process without its deferred calls
	defer u.Notef("\nDry run: nothing was ordered or changed.")
	result := dryRunResult{Cluster: u.cluster.Name, Install: namesOf(w.toInstall()), Quote: w.quote}
	return u.Print(result, func(t *term.Table) { fmt.Fprintln(t, term.StripControlChars(text)) })
}

// temporaryManager serves a dry run on a machine without a manager, so that no data, token or process stays behind.
type temporaryManager struct {
	dir string
	pid int
}

func (u *upRun) connectTemporary(ctx context.Context) (err error) {
	if u.temporary.dir, err = os.MkdirTemp("", "talos-manager-dry-run-"); err != nil {
		return err
	}
	// An interrupted start would leave a process with an unknown ID.
	running, _, err := localmanager.EnsureRunning(context.WithoutCancel(ctx), u.Terminal, u.temporary.dir, localmanager.AnyAddress)
	if err != nil {
		return err
	}
	u.temporary.pid = running.PID
	u.local.DataDir, u.local.URL = u.temporary.dir, running.URL
	u.client, err = u.local.Login(ctx)
	return err
}

func (m *temporaryManager) remove() {
	if m.pid > 0 {
		if process, err := os.FindProcess(m.pid); err == nil {
			_ = process.Kill() // it may have ended
		}
	}
	if m.dir != "" {
		_ = os.RemoveAll(m.dir)
	}
	*m = temporaryManager{}
}
