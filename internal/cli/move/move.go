// Package move moves this computer's manager to a Linux server with systemd, through the user's ssh program. The manager never
// runs in both places, and data on the server is never overwritten.
//
// A mark in the data folder (app.MoveMark) keeps the manager from starting here, and tells a later run where to continue:
//
//	no mark      Check changes nothing.
//	copying      HandOver stops the manager and sends a copy, which the server verifies. After a failure, or at the next Open
//	             after a crash, the folder is restored and the mark removed.
//	handed over  Start installs and starts the copy, and waits for its answer. From here on, a move only goes forward.
//	done         Finish.
//
// The package does not move a manager on Postgres, and it does not move one back.
package move

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// Options describe a move.
type Options struct {
	Local     app.Settings // names the data folder and the source of the encryption key
	Server    string       // SSH destination
	Host      string       // public name, or https://NAME
	Program   string       // file with the program for the server; optional
	Build     Build        // of this program
	TokenName string       // of the API token that the move creates
	Progress  func(format string, args ...any)
}

// Move is the move of one data folder.
type Move struct {
	Options
	Mark app.MoveMark

	url    string
	folder folder
	server server
	lock   *flock.Flock
}

// Open locks the data folder against other moves, and rolls back a move that was interrupted before its handover. The caller must
// Close the Move.
func Open(o Options) (m *Move, err error) {
	m = &Move{Options: o, folder: folder(o.Local.DataDir), server: server(o.Server)}
	if m.url, err = parseHost(o.Host); err != nil {
		return nil, err
	}
	if err := m.server.validate(); err != nil {
		return nil, err
	}
	if o.Local.DatabaseURL != "" {
		return nil, fleet.Errorf(fleet.Refused, "this manager's data is in Postgres (DATABASE_URL), so there is nothing to copy").WithHint(postgresHint)
	}

	m.lock = flock.New(o.Local.DataDir, flock.SetFlag(os.O_RDONLY))
	if _, err := m.lock.TryLock(); err != nil {
		return nil, m.folder.noManagerError()
	}
	if err := m.resume(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

const postgresHint = "install a manager on the server with the same DATABASE_URL and SEAL_KEY, then stop this one: docs/getting-started/install-manager.md"

func (m *Move) resume() (err error) {
	if !m.lock.Locked() {
		return fleet.Errorf(fleet.Conflict, "another move of %s is running", m.folder).WithHint("wait for it, or stop it and repeat the command")
	}
	if m.Mark, err = app.ReadMoveMark(string(m.folder)); err != nil {
		return err
	}

	switch {
	case m.Mark.State == app.MoveCopying:
		m.Progress("an earlier move to %s was interrupted before anything started there: the local manager can run again", m.Mark.Server)
		m.Mark = app.MoveMark{}
		return m.folder.restore()
	case m.Mark.State == app.MoveDone && (m.Mark.Server != m.Server || m.Mark.URL != m.url):
		return app.CheckNotMoved(string(m.folder))
	}
	return nil
}

// Close unlocks the data folder.
func (m *Move) Close() error { return m.lock.Close() }

// HandOver stops the manager and prepares its copy on the server. If it fails, the manager may run here again.
func (m *Move) HandOver(ctx context.Context, p *Plan) error {
	m.Mark = app.MoveMark{ID: m.folder.owner() + "-" + fleet.NewID(), State: app.MoveCopying, Server: m.Server, URL: m.url, TokenName: m.TokenName}
	if err := m.sendProgram(ctx, p); err != nil {
		m.discard(ctx)
		return withAdvice(err, "The local manager was not changed")
	}

	if err := m.stopAndSend(ctx, p); err != nil {
		if restoreErr := m.folder.restore(); restoreErr != nil {
			return errors.Join(err, restoreErr)
		}
		m.discard(ctx)
		if _, running := app.FindRunning(string(m.folder)); running {
			return withAdvice(err, "Nothing has moved")
		}
		return withAdvice(err, "Nothing has moved, but the local manager is stopped: repeat the command, or start it as before (`talos-manager up` or `serve`)")
	}
	return nil
}

func (m *Move) stopAndSend(ctx context.Context, p *Plan) error {
	if err := m.folder.writeMark(m.Mark); err != nil {
		return err
	}
	m.Progress("stopping the local manager")
	unlock, err := m.folder.stopManager(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	c, err := m.takeCopy(ctx, p) // checks again, because the manager ran on while the user read the plan
	if err != nil {
		return err
	}
	defer c.remove()
	if err := m.folder.disableDatabase(); err != nil {
		return err
	}

	m.Progress("sending its data (%d MB)", megabytes(c.size))
	if err := m.sendCopy(ctx, c); err != nil {
		return err
	}
	m.Mark.State, m.Mark.Token, m.Mark.OldURLs = app.MoveHandedOver, c.token, c.oldURLs
	return m.folder.writeMark(m.Mark)
}

// discard removes the attempt's files, which include the key, from the server. If that fails, the next attempt removes them.
func (m *Move) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	if _, err := m.server.run(ctx, "discard", m.Mark.ID, nil); err != nil {
		m.Progress("files may be left on %s: /var/lib/private/talos-manager.move-*, /usr/bin/talos-manager.move-*", m.Server)
	}
}

// Start starts the manager on the server, and waits until the copy that was sent answers at the public name.
func (m *Move) Start(ctx context.Context, https HTTPS, timeout time.Duration) error {
	m.Progress("starting the manager on %s", m.Server)
	if _, err := m.server.run(ctx, "start", m.Mark.ID, nil); err != nil {
		return withAdvice(err, fmt.Sprintf("The manager was handed over to %s and may be running there, so it will not start locally. "+
			"Repeat the command to finish, or see \"Move it back\" in docs/getting-started/install-manager.md", m.Mark.Server))
	}

	if err := m.CheckSettings(ctx, https); err != nil {
		return err
	}

	m.Progress("waiting for %s", m.url)
	c, err := client.New(client.Options{URL: m.url, Token: m.Mark.Token})
	if err != nil {
		return err
	}
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	err = wait.Until(waitCtx, m.url, 500*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, err := c.Version(ctx)
		if ctx.Err() == nil || last == nil {
			last = err
		}
		return err == nil, nil
	})
	if err != nil {
		return m.explainNoAnswer(ctx, last)
	}

	m.Mark.Server, m.Mark.URL = m.Server, m.url // the user may have corrected them since the handover
	return nil
}

// explainNoAnswer adds the state of the service and the errors in its log to err, the last error at the public name.
func (m *Move) explainNoAnswer(ctx context.Context, err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Kind == client.Unauthorized {
		err = fmt.Errorf("a different manager responds at %s", m.url)
	}
	report, _ := m.server.run(ctx, "report", m.Mark.ID, nil) // without it, the first error must do

	text := fmt.Sprintf("the manager has moved to %s, but is not reachable at its public name: %v", m.Server, err)
	switch state := report.get("state"); state {
	case "":
	case "active":
		text = fmt.Sprintf("the manager is running on %s, but is not reachable at its public name: %v", m.Server, err)
	default:
		text = fmt.Sprintf("the manager has moved to %s, but its service does not stay up (%s)", m.Server, state)
	}
	if lines := report["log"]; len(lines) > 0 {
		text += "\nits log ends with:\n  " + strings.Join(lines[max(0, len(lines)-3):], "\n  ")
	}
	return fleet.Errorf(fleet.Unavailable, "%s", text).WithHint("check DNS, firewall and proxy, and %s on the server (after a change: systemctl restart talos-manager). "+
		"Then repeat the command to finish. The local manager will not start again", remoteEnvFile)
}

// Finish records that the move is done. It deletes the move's API token unless keepToken is set.
func (m *Move) Finish(ctx context.Context, keepToken bool) error {
	c, err := client.New(client.Options{URL: m.url, Token: m.Mark.Token})
	if err != nil {
		return err
	}
	m.Mark.State, m.Mark.Token = app.MoveDone, ""
	if err := m.folder.writeMark(m.Mark); err != nil {
		return err
	}

	if !keepToken {
		if err := c.DeleteToken(ctx, m.Mark.TokenName); err != nil {
			m.Progress("the API token %s is no longer needed, but was not deleted: %v", m.Mark.TokenName, err)
		}
	}
	return nil
}

// withAdvice appends advice to the hint of err. The result does not wrap err, so that it is printed after Ctrl-C, too.
func withAdvice(err error, advice string) error {
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	if hint := fleet.HintOf(err); hint != "" {
		advice = hint + ". " + advice
	}
	return fleet.Errorf(fleet.KindOf(err), "%s", err.Error()).WithHint("%s", advice)
}

func megabytes(bytes int64) int64 { return (bytes + 1e6 - 1) / 1e6 }
