package install

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const addressCheckTimeout = 8 * time.Second

// CheckPublicAddress checks that the manager's public address serves /healthz and /config, from which machines fetch their
// configs. It runs from here and cannot see the network between the machines and us. It stops at the first problem that is not a
// warning.
func (o *Operations) CheckPublicAddress(ctx context.Context) []client.AddressCheck {
	ctx, cancel := context.WithTimeout(ctx, addressCheckTimeout)
	defer cancel()
	u, err := url.Parse(o.URL)
	if o.URL == "" || err != nil {
		return []client.AddressCheck{{
			What: "An address is set", Problem: "HOST is not set. Installs work without it: the manager sends each server its machine config",
			Hint: "set HOST to the manager's public address, so that each server fetches its config with a one-time code",
		}}
	}
	all := []client.AddressCheck{{What: "An address is set"}, checkScheme(u)}
	for _, check := range []func(context.Context, *url.URL) client.AddressCheck{
		o.checkHostIsPublic, o.checkHealthz, o.checkConfigEndpoint,
	} {
		c := check(ctx, u)
		all = append(all, c)
		if c.Problem != "" && !c.Warning {
			break
		}
	}
	return all
}

func checkScheme(u *url.URL) client.AddressCheck {
	c := client.AddressCheck{What: "It uses HTTPS"}
	if u.Scheme != "https" {
		c.Warning, c.Problem, c.Hint = true, "it uses plain HTTP: anyone on the network path can read machine configs, including cluster secrets", "put a proxy with a certificate in front of it, or set TLS_CERT and TLS_KEY"
	}
	return c
}

// checkHostIsPublic resolves the URL's host. Rented servers cannot reach a private address.
func (o *Operations) checkHostIsPublic(ctx context.Context, u *url.URL) client.AddressCheck {
	c := client.AddressCheck{What: "It resolves to a public IP address"}
	if !fleet.IsPublicHost(u.Hostname()) {
		c.Warning, c.Problem = true, u.Hostname()+" is not public: servers without a private network get their machine configs by push"
		c.Hint = "set HOST to a public address, so that each server fetches its config with a one-time code"
		return c
	}

	found := []string{u.Hostname()}
	if _, err := netip.ParseAddr(u.Hostname()); err != nil && o.HostNetwork { // a simulator's dialer resolves names itself
		if found, err = net.DefaultResolver.LookupHost(ctx, u.Hostname()); err != nil {
			c.Problem, c.Hint = explainUnreachable(u, err)
			return c
		}
	}
	for _, text := range found {
		if ip, err := netip.ParseAddr(text); err == nil && !fleet.IsPublicHost(ip.String()) {
			c.Warning, c.Problem = true, "from here, the name resolves to the private address "+text
			c.Hint = "if it resolves the same way for servers, they cannot fetch their configs: point it to a public address, or install with --delivery push"
			return c
		}
	}
	c.What += ": " + strings.Join(found, ", ")
	return c
}

func (o *Operations) checkHealthz(ctx context.Context, u *url.URL) client.AddressCheck {
	c := client.AddressCheck{What: "/healthz is reachable"}
	status, body, err := o.httpRequest(ctx, http.MethodGet, o.URL+"/healthz")
	switch {
	case err != nil:
		c.Problem, c.Hint = explainUnreachable(u, err)
	case status != http.StatusOK || strings.TrimSpace(body) != "ok":
		c.Problem = unexpectedStatusText(status)
		c.Hint = "check that this is the manager's address. A proxy's login page also blocks servers: allow /config and /healthz"
	}
	return c
}

// checkConfigEndpoint sends a HEAD request, which /config rejects with a distinctive status. So no config is served, no code is
// used up, and a proxy is unlikely to answer the same.
func (o *Operations) checkConfigEndpoint(ctx context.Context, u *url.URL) client.AddressCheck {
	c := client.AddressCheck{What: "/config, which serves machine configs, is reachable"}
	status, _, err := o.httpRequest(ctx, http.MethodHead, o.URL+"/config")
	switch {
	case err != nil:
		c.Problem, c.Hint = explainUnreachable(u, err)
	case status != http.StatusMethodNotAllowed:
		c.Problem = unexpectedStatusText(status)
		c.Hint = "a proxy in front of the manager blocks /config: allow it without a login, since one-time codes protect it"
	}
	return c
}

func unexpectedStatusText(status int) string {
	return fmt.Sprintf("another service responds: status %d %s", status, http.StatusText(status))
}

// httpRequest makes one request without following redirects.
func (o *Operations) httpRequest(ctx context.Context, method, address string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return 0, "", err
	}
	t := &http.Transport{DialContext: o.Dial, DisableKeepAlives: true}
	if o.HostNetwork {
		t.Proxy = http.ProxyFromEnvironment
	}
	defer t.CloseIdleConnections()
	httpClient := &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := httpClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	return resp.StatusCode, string(text), err
}

// explainUnreachable turns a connection error into a reason and a hint for people.
func explainUnreachable(u *url.URL, err error) (why, hint string) {
	var hostnameErr x509.HostnameError
	var authorityErr x509.UnknownAuthorityError
	var certErr x509.CertificateInvalidError
	var dns *net.DNSError
	why = err.Error()

	if inner := errors.Unwrap(err); inner != nil {
		why = inner.Error() // without the method and URL, which are already shown
	}
	switch {
	case errors.As(err, &hostnameErr):
		return why, "its certificate is for another name: the proxy needs one for " + u.Hostname()
	case errors.As(err, &authorityErr):
		return why, "its certificate is from a CA that Talos does not trust either: use one from a public CA"
	case errors.As(err, &certErr):
		return why, "its certificate has expired or is not valid yet: renew it, and check the clocks"
	case errors.As(err, &dns):
		return why, "there is no DNS record for " + u.Hostname() + ": create the record, or correct HOST"
	case errors.Is(err, syscall.ECONNREFUSED):
		return why, "nothing is listening there: check the proxy and the port"
	case errors.Is(err, syscall.EHOSTUNREACH):
		return why, "the host is down, or a firewall rejects the connection: check both, and that HOST is correct"
	case errors.Is(err, context.DeadlineExceeded):
		return "it did not respond within " + addressCheckTimeout.String(), "a firewall is dropping packets; in some networks a server cannot reach its own public address, although others can"
	}

	return why, fleet.HintOf(err)
}
