package app

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/internal/store"
)

// runningFile, in the data directory, tells commands on this computer where the manager runs. It counts only while it is locked,
// so it needs no cleanup after a crash. It does not keep a second manager out: the store does that.
const runningFile = "running.json"

// Running describes a manager that runs on this computer.
type Running struct {
	PID int    `json:"pid"`
	URL string `json:"url"` // where programs on this computer reach it
	// Namespace is the PID namespace, on Linux. The PID of a manager in a container means another process outside of it.
	Namespace string `json:"namespace,omitempty"`
}

// SharesPIDs reports whether r.PID names the manager for this process, too.
func (r Running) SharesPIDs() bool { return r.Namespace == pidNamespace() }

func pidNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/pid") // other systems have no namespaces
	return name
}

// FindRunning returns the manager that runs on the SQLite database in dataDir. It finds a manager from the end of its start until
// its database is closed. It does not find releases that write no such file.
func FindRunning(dataDir string) (r Running, ok bool) {
	// The lock is shared, so that two callers do not mistake each other for the manager.
	lock := flock.New(filepath.Join(dataDir, runningFile), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	if free, err := lock.TryRLock(); free || err != nil {
		return Running{}, false
	}

	text, err := os.ReadFile(lock.Path())
	if err != nil || json.Unmarshal(text, &r) != nil {
		return Running{}, false
	}
	return r, true
}

// markRunning lets FindRunning find this manager until Close. Replicas on Postgres may share a directory, so they write nothing.
// A failure, such as a full disk, must not keep the manager from running.
func (a *App) markRunning(l net.Listener) {
	if a.Settings.DatabaseURL != "" {
		return
	}
	lock, err := writeRunning(a.Settings.DataDir, Running{PID: os.Getpid(), URL: a.localURL(l), Namespace: pidNamespace()})
	if err != nil {
		a.log.Warn("the local CLI cannot discover the manager through its data directory", "error", err)
		return
	}
	a.runningLock.Store(lock)
}

// writeRunning locks and fills the file before it gets its name, so that a reader never sees the contents of an earlier run.
func writeRunning(dataDir string, r Running) (*flock.Flock, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dataDir, runningFile)
	temporary := file + ".new"
	if err := os.WriteFile(temporary, append(text, '\n'), 0o600); err != nil {
		return nil, err
	}
	store.ChownToDirOwner(temporary)

	lock := flock.New(temporary)
	if locked, err := lock.TryLock(); !locked {
		return nil, errors.Join(errors.New("cannot lock "+temporary), err)
	}
	if err := os.Rename(temporary, file); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// localURL returns the URL of l for programs on this computer. A certificate is valid only for the public name.
func (a *App) localURL(l net.Listener) string {
	if a.tls != nil && a.Settings.URL != "" {
		return a.Settings.URL
	}

	address := l.Addr().String()
	if host, port, err := net.SplitHostPort(address); err == nil && net.ParseIP(host).IsUnspecified() {
		address = net.JoinHostPort("127.0.0.1", port)
	}
	if a.tls != nil {
		return "https://" + address
	}
	return "http://" + address
}
