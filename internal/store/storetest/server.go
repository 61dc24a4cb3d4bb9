package storetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// Server is a private Postgres whose data, socket and lifetime belong to this process.
type Server struct {
	bin, dir      string
	settings      []string
	running       *exec.Cmd
	watchdogStdin io.Closer // closing it triggers the cleanup; closes when we exit
}

// startServer creates a database cluster in a temporary directory and starts Postgres on it. It ends with this process, or
// earlier with Stop.
//
// Settings such as "fsync=on" override the defaults.
func startServer(settings ...string) (*Server, error) {
	bin, err := findPostgresBinDir()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "pg") // keep it short: a socket path has at most 107 characters
	if err != nil {
		return nil, err
	}
	s := &Server{bin: bin, dir: dir, settings: settings}
	if err := ownDirectory(dir); err != nil {
		return nil, err
	}
	initdb := s.command("initdb", "--pgdata", s.dataDir(), "--username", "postgres", "--auth", "trust", "--no-sync", "--no-instructions",
		"--encoding", "UTF8", "--locale", "C")
	if out, err := initdb.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w\n%s", err, out)
	}
	if err := s.Start(); err != nil {
		return nil, err
	}
	return s, s.startWatchdog()
}

// Start starts the server, or restarts it after Stop, and waits until it answers.
func (s *Server) Start() error {
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()

	args := []string{"-D", s.dataDir(), "-k", s.dir}
	for _, setting := range append([]string{
		"listen_addresses=", "fsync=off", "synchronous_commit=off", "full_page_writes=off", "max_connections=300", "shared_buffers=64MB",
		"wal_level=minimal", "max_wal_senders=0", "autovacuum=off", "jit=off",
	}, s.settings...) {
		args = append(args, "-c", setting)
	}

	s.running = s.command("postgres", args...)
	s.running.Stdout, s.running.Stderr = log, log
	if err := s.running.Start(); err != nil {
		return fmt.Errorf("start postgres: %w", err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err = wait.Until(ctx, "postgres to answer", 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		conn, err := pgx.Connect(ctx, s.Address("postgres"))
		if err != nil {
			return false, nil
		}
		return true, conn.Close(ctx)
	})
	if err != nil {
		output, _ := os.ReadFile(log.Name())
		return fmt.Errorf("%w\n%s", err, output)
	}

	return nil
}

// startWatchdog starts a shell that waits for this process to end in any way, and then cleans up.
func (s *Server) startWatchdog() error {
	const cleanupScript = `read nothing
		if pid=$(head -n 1 "$1/postmaster.pid"); then
			kill -QUIT "$pid"
			while kill -0 "$pid"; do sleep 0.05; done
		fi
		rm -rf "$0"`
	watch := exec.Command("sh", "-c", cleanupScript, s.dir, s.dataDir())
	detach(watch)
	stdin, err := watch.StdinPipe()
	if err != nil {
		return err
	}
	s.watchdogStdin = stdin
	return watch.Start()
}

// command prepares a Postgres program. These refuse to run as root.
func (s *Server) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(filepath.Join(s.bin, name), args...)
	c.Dir = s.dir
	c.Env = append(os.Environ(), "LC_ALL=C")
	detach(c)
	dropRoot(c)
	return c
}

// Stop ends the server at once. As in a crash, clients lose their connections, and committed data stays.
func (s *Server) Stop() error {
	if err := s.running.Process.Signal(os.Interrupt); err != nil { // SIGINT: fast shutdown
		return err
	}
	var exitErr *exec.ExitError
	if err := s.running.Wait(); err != nil && !errors.As(err, &exitErr) {
		return err
	}
	return nil
}

// Remove stops the server and removes its data.
func (s *Server) Remove() error {
	go s.running.Wait() //nolint:errcheck // the watcher polls for as long as the process exists, even as a zombie
	return s.watchdogStdin.Close()
}

// Address returns the connection string for one of the server's databases.
func (s *Server) Address(database string) string {
	query := url.Values{"host": {s.dir}, "user": {"postgres"}}
	return "postgres:///" + database + "?" + query.Encode()
}

func (s *Server) dataDir() string { return filepath.Join(s.dir, "data") }

// findPostgresBinDir returns the directory of the newest installed Postgres.
func findPostgresBinDir() (string, error) {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil {
		return "", err
	}
	sort.Slice(found, func(i, j int) bool { // 9 < 15
		return len(found[i]) < len(found[j]) || len(found[i]) == len(found[j]) && found[i] < found[j]
	})
	if len(found) > 0 {
		return filepath.Dir(found[len(found)-1]), nil
	}
	path, err := exec.LookPath("initdb")
	if err != nil {
		return "", errors.New("no initdb in /usr/lib/postgresql/*/bin or in PATH")
	}
	return filepath.Dir(path), nil
}
