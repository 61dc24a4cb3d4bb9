package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// greet prints where a manager is and how to log in. The link comes last, where the eye lands.
func (p *program) greet(ctx context.Context, a *app.App, url string) {
	fmt.Fprintf(p.Out, "Talos Manager %s at %s\n", p.build.Version, url)
	if a.NewDatabase {
		fmt.Fprintf(p.Out, "Data: %s\n  It is new and empty. Expected your clusters? Check DATA_DIR and DATABASE_URL.\n", describeDataLocation(a.Settings))
	} else {
		fmt.Fprintf(p.Out, "Data: %s\n", describeDataLocation(a.Settings))
	}
	if a.Access.FirstAdministratorDisabled(ctx) {
		return
	}
	if file := a.Access.PasswordFile; file != "" {
		fmt.Fprintf(p.Out, "Password: in the file %s\n", file)
	}

	identity, err := a.Store.Identity(ctx)
	if showsLoginLink(p.Out, a.Settings, err == nil && identity.Empty()) {
		code, ttl := a.Access.NewLoginCode()
		fmt.Fprintf(p.Out, "\nOpen this link to log in. It works once, within %s:\n\n  %s/login?code=%s\n\n", fleet.FormatDuration(ttl), url, code)
	}
}

// showsLoginLink keeps the link out of the output of a manager that is in use, or set up for lasting use: log collectors keep
// that output, and more people read logs than may log in.
func showsLoginLink(w io.Writer, s app.Settings, emptyDatabase bool) bool {
	if term.Width(w) > 0 {
		return true
	}
	return emptyDatabase && s.URL == "" && s.Password == "" && s.DatabaseURL == "" && !isJournal(w)
}

// isJournal reports whether w leads to systemd's journal, as in the package's service at its first start without HOST. The
// variable alone does not tell, because child processes inherit it. Source: systemd.exec(5).
func isJournal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeSocket != 0
}
