package localmanager

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// AnyAddress lets the system choose the port.
const AnyAddress = "127.0.0.1:0"

const (
	logFile        = "manager.log" // in the data directory
	defaultAddress = "127.0.0.1:8080"
	startTimeout   = 2 * time.Minute
	pollInterval   = 50 * time.Millisecond
)

// inheritedSettings are the only settings that a manager started by up takes from the environment. Variables such as HOST, PORT
// or DATABASE_URL are often set for other programs, and must neither open a port nor choose a database.
var inheritedSettings = []string{
	"seal-key", "seal-key-file", "seal-key-command", "talos-amd64-image-url", "talos-arm64-image-url",
	"robot-url", "cloud-url", "factory-url", "chart-mirror", "rescue-ssh-port", "pace", "node-timeout",
}

// dispensableSettings may be left out at a restart. Accounts stay in the database, and a start without its key fails by itself.
var dispensableSettings = []string{
	"listen", "data-dir", "db-adapter", "drain", "log-format", "log-level", "seal-key-file", "seal-key-command",
	"hetzner-cloud-api-token", "hetzner-webservice-user", "hetzner-webservice-password",
}

// EnsureRunning returns the manager that runs on dir, and starts one if there is none. It prefers address.
func EnsureRunning(ctx context.Context, t *term.Terminal, dir, address string) (r app.Running, started bool, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout,
		fleet.Errorf(fleet.Unavailable, "no response after %s", startTimeout).WithHint("check its log, which up writes to %s", filepath.Join(dir, logFile)))
	defer cancel()

	found := false
	err = wait.Until(ctx, "the manager in "+dir, pollInterval, func(ctx context.Context) (bool, error) {
		r, found = app.FindRunning(dir)
		return !found || isServing(ctx, r.URL), nil // a manager that shuts down is still found
	})
	if err != nil || found {
		return r, false, err
	}

	if err := checkNoSettingIsLost(dir); err != nil {
		return r, false, err
	}
	if !isFreeAddress(address) {
		address = AnyAddress
	}
	r, err = startManager(ctx, dir, address)
	if _, exited := errors.AsType[*exec.ExitError](err); exited && !isFreeAddress(address) { // another program was faster
		r, err = startManager(ctx, dir, AnyAddress)
	}
	if exit, exited := errors.AsType[*exec.ExitError](err); exited {
		return r, false, reportFailedStart(t, dir, exit)
	}
	return r, true, err
}

// checkNoSettingIsLost refuses a folder whose manager last ran with settings that up would not give it. Its alerts, backups or
// disk keys would stop unnoticed.
func checkNoSettingIsLost(dir string) error {
	if err := app.CheckNotMoved(dir); err != nil {
		return err
	}
	s := app.Settings{DataDir: dir, SealKey: os.Getenv("SEAL_KEY"), SealKeyFile: os.Getenv("SEAL_KEY_FILE"), SealKeyCommand: os.Getenv("SEAL_KEY_COMMAND")}
	last, _, _ := app.LastSettings(s) // either none are recorded, or the start will report the wrong key

	var lost []string
	for _, s := range app.List {
		inherited := slices.Contains(inheritedSettings, s.Name) && os.Getenv(s.Env) != ""
		if value := last[s.Env]; value != "" && value != s.Default && !inherited && !slices.Contains(dispensableSettings, s.Name) {
			lost = append(lost, s.Env)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "the manager in %s last ran with settings that up would drop: %s", dir, strings.Join(lost, ", ")).
		WithHint("start it manually with these settings, or once without them to drop them: %s",
			fleet.Command("serve", "", "--data-dir", term.QuoteForShell(dir), "--listen", term.QuoteForShell(last["LISTEN"])))
}

func isServing(ctx context.Context, url string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func isFreeAddress(address string) bool {
	l, err := net.Listen("tcp", address)
	return err == nil && l.Close() == nil
}

// startManager runs serve in the background and waits until it has started. The error is an *exec.ExitError if it ended instead.
func startManager(ctx context.Context, dir, address string) (r app.Running, err error) {
	self, err := os.Executable()
	if err != nil {
		return r, fmt.Errorf("start the manager: %w", err)
	}
	log, err := createManagerLog(dir)
	if err != nil {
		return r, fleet.Errorf(fleet.Invalid, "start the manager: %w", err).WithHint("make that directory writable, or set DATA_DIR to another one for a new manager")
	}
	defer log.Close()

	cmd := exec.Command(self, "serve", "--data-dir", dir, "--listen", address)
	cmd.Env, cmd.Stderr = managerEnv(os.Environ()), log // stdout has a link that logs in, which must not be in a log
	detach(cmd)
	if err := cmd.Start(); err != nil {
		return r, fmt.Errorf("start the manager: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }() // the manager outlives this program

	err = wait.Until(ctx, "the manager to start", pollInterval, func(context.Context) (found bool, err error) {
		if r, found = app.FindRunning(dir); found || len(ended) == 0 {
			return found, nil
		}
		if err = <-ended; cmd.ProcessState.ExitCode() == clierr.ConflictExitCode && awaitOtherManager(ctx, dir) {
			return false, nil
		}
		return false, errors.Join(errors.New("the manager exited"), err)
	})
	return r, err
}

// awaitOtherManager gives a manager that holds the database some time to finish its start. An interrupted up may have started it.
func awaitOtherManager(ctx context.Context, dir string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return wait.Until(ctx, "another manager to start", pollInterval, func(context.Context) (bool, error) {
		_, found := app.FindRunning(dir)
		return found, nil
	}) == nil
}

// createManagerLog begins a new log, and keeps the one before.
func createManagerLog(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, logFile)
	if err := os.Rename(file, file+".old"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

// managerEnv returns env without the settings that the manager must not inherit, and without credentials that it does not need.
func managerEnv(env []string) []string {
	dropped := []string{"PORT", "HEROKU_APP_DEFAULT_DOMAIN_NAME", "HCLOUD_TOKEN", "TALOS_MANAGER_TOKEN"}
	for _, s := range app.List {
		if !slices.Contains(inheritedSettings, s.Name) {
			dropped = append(dropped, s.Env)
		}
	}
	return slices.DeleteFunc(env, func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(dropped, name)
	})
}

// reportFailedStart prints the end of the log, which has the manager's error and hint, and returns the manager's exit code.
func reportFailedStart(t *term.Terminal, dir string, exit *exec.ExitError) error {
	file := filepath.Join(dir, logFile)
	text, err := os.ReadFile(file)
	if err != nil || len(text) == 0 {
		return fmt.Errorf("the manager in %s did not start: %w", dir, exit)
	}

	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	t.Notef("The manager did not start. Its log, %s, ends with:", file)
	t.Notef("%s", term.StripControlChars(strings.Join(lines[max(0, len(lines)-10):], "\n")))
	return term.ExitStatus(max(1, exit.ExitCode()))
}
