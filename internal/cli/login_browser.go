package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// loginTimeout limits the wait for the browser.
const loginTimeout = 10 * time.Minute

// browserLogin is one run of OAuth's authorization code flow with PKCE (RFC 8252).
type browserLogin struct {
	config          oauth2.Config
	state, verifier string
}

// authorizeInBrowser lets the person confirm a login on the manager's page, and returns the token.
func (p *program) authorizeInBrowser(ctx context.Context, managerURL string, noBrowser bool) (token string, err error) {
	endpoint := oauth2.Endpoint{AuthURL: managerURL + client.LoginAuthorizePath, TokenURL: managerURL + client.LoginTokenPath, AuthStyle: oauth2.AuthStyleInParams}
	l := &browserLogin{config: oauth2.Config{ClientID: client.LoginClientID, Endpoint: endpoint}, verifier: oauth2.GenerateVerifier()}

	code, err := "", errNoBrowser
	if browser := browserCommand(); browser != nil && !noBrowser {
		code, err = p.receiveCode(ctx, l, browser)
	}
	if errors.Is(err, errNoBrowser) {
		l.config.RedirectURL, l.state = "", ""
		p.Notef("Open this link in a browser on any computer:\n\n  %s\n", l.link())
		code, err = p.Prompt(ctx, "Paste the code from the browser: ")
	}
	if err != nil {
		return "", err
	}
	return l.exchange(ctx, code)
}

func (l *browserLogin) link() string {
	host, _ := os.Hostname() // the page has a word for an unknown one
	host, _, _ = strings.Cut(host, ".")
	return l.config.AuthCodeURL(l.state, oauth2.S256ChallengeOption(l.verifier), oauth2.SetAuthURLParam("computer", host))
}

func (l *browserLogin) exchange(ctx context.Context, code string) (token string, _ error) {
	answer, err := l.config.Exchange(ctx, code, oauth2.VerifierOption(l.verifier))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refusal.Response.StatusCode < http.StatusInternalServerError {
		return "", fleet.Errorf(fleet.Unauthorized, "log in: %s", cmp.Or(refusal.ErrorDescription, refusal.Response.Status)).WithHint("run the command again")
	}
	if err != nil {
		return "", fleet.Errorf(fleet.Unavailable, "log in: %w", err).WithHint("run the command again")
	}
	return answer.AccessToken, nil
}

var errNoBrowser = errors.New("cannot open a browser")

// browserCommand returns the command that opens a link on this computer's screen, or nil.
func browserCommand() []string {
	switch browser := strings.Fields(os.Getenv("BROWSER")); {
	case len(browser) > 0:
		return browser
	case os.Getenv("SSH_CONNECTION") != "":
		return nil
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case os.Getenv("DISPLAY") != "" || os.Getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

// receiveCode opens the link, and waits until the browser brings the code to a port on the loopback address.
func (p *program) receiveCode(ctx context.Context, l *browserLogin, browser []string) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", errNoBrowser
	}
	l.config.RedirectURL, l.state = "http://"+listener.Addr().String(), rand.Text()
	codes := make(chan string, 1)
	server := &http.Server{Handler: codeReceiver(l.state, codes), ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	defer server.Close()

	opener := exec.Command(browser[0], append(browser[1:], l.link())...)
	opened := make(chan error, 1)
	go func() { opened <- opener.Run() }() // some openers stay as long as the browser
	p.Notef("Confirm the login in your browser. If nothing opens, use --no-browser.")
	timeout := time.After(loginTimeout)
	for {
		select {
		case code := <-codes:
			return code, nil
		case err := <-opened:
			if err != nil {
				return "", errNoBrowser
			}
		case <-timeout:
			return "", fleet.Errorf(fleet.Unavailable, "the login was not confirmed within %.0f minutes", loginTimeout.Minutes()).WithHint("run the command again")
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// codeReceiver passes on the code of the request that has the login's state. Any page that the browser shows can send requests here.
func codeReceiver(state string, codes chan<- string) http.HandlerFunc {
	const answer = "Login confirmed. You can close this tab.\n"
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if query.Get("state") != state {
			http.Error(w, "This link belongs to another login.", http.StatusBadRequest)
			return
		}

		w.Header().Set("Content-Length", fmt.Sprint(len(answer))) // the answer is complete before the server closes
		fmt.Fprint(w, answer)
		_ = http.NewResponseController(w).Flush() // the code counts even if the browser has gone
		select {
		case codes <- query.Get("code"):
		default:
		}
	}
}
