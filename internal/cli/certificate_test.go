package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientauth "k8s.io/client-go/pkg/apis/clientauthentication/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
)

// credentialLab is a manager with the cluster prod, for the command that kubectl runs.
type credentialLab struct {
	*testing.T
	app        *app.App
	url, token string
	requests   atomic.Int32
	away       atomic.Bool
}

func newCredentialLab(t *testing.T) *credentialLab {
	sim, err := simulator.New(simulator.Options{World: world.Options{WallClock: true}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	l := &credentialLab{T: t}
	if l.app, err = newTestApp(t.Cleanup, sim); err != nil {
		t.Fatal(err)
	}
	if _, err := l.app.Manager.CreateCluster(t.Context(), "admin", client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.1:6443"}); err != nil {
		t.Fatal(err)
	}
	if _, l.token, err = l.app.Access.NewToken(t.Context(), "admin", "ci", time.Time{}); err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.requests.Add(1); l.away.Load() {
			panic(http.ErrAbortHandler)
		}
		l.app.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	l.url = server.URL
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "XDG_CACHE_HOME": home, "TALOS_MANAGER_CONFIG": filepath.Join(home, "contexts.yaml"), "TALOS_MANAGER_URL": l.url, "TALOS_MANAGER_TOKEN": l.token,
	} {
		t.Setenv(name, value)
	}
	return l
}

// credential runs the command on a computer whose clock is ahead. status is nil if it fails.
func (l *credentialLab) credential(ahead time.Duration, url string) (status *clientauth.ExecCredentialStatus, stderr string) {
	var out, errs bytes.Buffer
	p := &program{Terminal: term.Terminal{In: strings.NewReader(""), Out: &out, Err: &errs, Now: func() time.Time { return time.Now().Add(ahead) }}}
	root := p.root()
	root.SetArgs([]string{"cluster", "credential", "prod", "--url", url})
	if p.reportError(l.Context(), root.ExecuteContext(l.Context())) != 0 {
		return nil, errs.String()
	}
	var answer clientauth.ExecCredential
	if err := json.Unmarshal(out.Bytes(), &answer); err != nil || answer.APIVersion != "client.authentication.k8s.io/v1" {
		l.Errorf("it printed %s: %v", &out, err)
	}
	return answer.Status, errs.String()
}

// want runs the command, and checks whether it succeeds, how often it asks the manager, and what it says.
func (l *credentialLab) want(why string, ahead time.Duration, works bool, requests int32, text string) {
	l.Helper()
	l.requests.Store(0)
	status, stderr := l.credential(ahead, l.url)
	if status != nil != works || l.requests.Load() != requests || !strings.Contains(stderr, text) || text == "" && stderr != "" {
		l.Errorf("%s: works %v after %d requests, and says:\n%s", why, status != nil, l.requests.Load(), stderr)
	}
}

func TestTheCredentialCommandCachesUntilItsCertificateEnds(t *testing.T) {
	l := newCredentialLab(t)
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() { l.credential(0, l.url) })
	}
	if wg.Wait(); l.requests.Load() != 1 {
		t.Errorf("ten commands at once made %d requests", l.requests.Load())
	}
	files, _ := filepath.Glob(filepath.Join(os.Getenv("HOME"), "talos-manager", "certificates", "*"))
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 || strings.Contains(read(t, file), l.token) {
			t.Errorf("%s is not private, or has the token: %v", file, err)
		}
	}

	l.away.Store(true)
	l.want("cached", 24*time.Minute, true, 0, "")
	l.want("the manager is away at the renewal", 26*time.Minute, true, 1, "your access to prod expires in")
	l.want("it is not asked again at once", 26*time.Minute, true, 0, "")
	l.want("it is away at the end", 30*time.Minute, false, 1, "no certificate for cluster prod: the manager at "+l.url+" is unreachable")
	l.want("the way out is named", 30*time.Minute, false, 1, "talosctl kubeconfig")

	l.away.Store(false)
	status, stderr := l.credential(2*time.Hour, l.url)
	if left := time.Until(status.ExpirationTimestamp.Time) - 2*time.Hour; left > 29*time.Minute || left < 28*time.Minute || !strings.Contains(stderr, "differs from the manager's by 2 h") {
		t.Errorf("on a computer that is two hours ahead, it has %s left, and says: %s", left, stderr)
	}
	l.want("the clock was set back", 0, true, 1, "")

	if _, err := l.app.Store.ChangeToken(t.Context(), "ci", func(token *store.Token) error { token.ExpiresAt = time.Now(); return nil }); err != nil {
		t.Fatal(err)
	}
	l.want("a refusal ends the cached certificate", 26*time.Minute, false, 1, "token ci has expired: it was valid until")
	l.want("for good", 0, false, 1, "token renew ci")
}

func TestTheCredentialCommandSendsATokenOnlyToItsManager(t *testing.T) {
	l := newCredentialLab(t)
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another address got %q", r.Header.Get("Authorization"))
	}))
	defer other.Close()
	redirect := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer redirect.Close()

	if _, stderr := l.credential(0, other.URL); !strings.Contains(stderr, "you are not logged in to the manager at "+other.URL) {
		t.Errorf("with the kubeconfig of another manager: %s", stderr)
	}
	t.Setenv("TALOS_MANAGER_URL", redirect.URL)
	if status, _ := l.credential(0, redirect.URL); status != nil {
		t.Error("it works after a redirect")
	}
	t.Setenv("TALOS_MANAGER_URL", "")
	l.want("a token without an address", 0, false, 0, "TALOS_MANAGER_URL")

	saved := contexts.File{Context: "other", Contexts: map[string]contexts.Manager{"other": {URL: other.URL, Token: "tm_other"}, "own": {URL: l.url + "/", Token: l.token}}}
	if err := contexts.Update(t.Context(), func(f *contexts.File) error { *f = saved; return nil }); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TALOS_MANAGER_TOKEN", "tm_for_the_current_context")
	l.want("a context that is not the current one", 0, true, 1, "")

	t.Setenv("TALOS_MANAGER_URL", l.url)
	l.want("another login does not get the cached certificate", 0, false, 1, "API token")
}

func TestTheCredentialCommandSaysWhyAClusterMayRefuse(t *testing.T) {
	l := newCredentialLab(t)
	l.want("all is well", 0, true, 1, "")
	c, err := l.app.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	fault := fleet.Fault{Node: "cp-1", Check: fleet.FaultClock, Reason: "its clock is 7 min behind", Since: time.Now()}
	if err := l.app.Store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{fault}, nil, nil); err != nil {
		t.Fatal(err)
	}
	l.want("a wrong clock", 26*time.Minute, true, 1, "warning: cp-1: its clock is 7 min behind")

	someCA, _ := json.Marshal([]byte("-----BEGIN CERTIFICATE-----\nb2xk\n-----END CERTIFICATE-----\n"))
	t.Setenv("KUBERNETES_EXEC_INFO", fmt.Sprintf(`{"spec": {"cluster": {"certificate-authority-data": %s}}}`, someCA))
	l.want("a kubeconfig from before a rotation", 0, true, 1, "hint: talos-manager cluster kubeconfig prod --login --merge")
}

func TestOnlyAMergedLoginKubeconfigHasTheBinarysPath(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	p := &program{Terminal: term.Terminal{Err: &stderr}}
	if got := p.kubeconfigCommand(false); got != own || !strings.Contains(stderr.String(), "not in your PATH") {
		t.Errorf("outside the PATH: %s, with the notes %q", got, &stderr)
	}

	link := filepath.Join(dir, "talos-manager")
	if err := os.Symlink(own, link); err != nil {
		t.Fatal(err)
	}
	if shared, merged := p.kubeconfigCommand(false), p.kubeconfigCommand(true); shared != "talos-manager" || merged != link {
		t.Errorf("a separate file runs %s, and a merged one %s", shared, merged)
	}
}
