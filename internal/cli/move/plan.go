package move

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/deploy"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// HTTPS says how the manager gets HTTPS on the server.
type HTTPS struct {
	ACMEEmail string // for Let's Encrypt; "" behind a proxy
	Listen    string // "" means port 443
}

const defaultListen = ":443"

// Plan describes what a move will do.
type Plan struct {
	HTTPS
	Server   string
	URL      string
	Program  string // the file to send; "" if the server has this version
	Replaces string // version of the program on the server; "" if there is none
	Summary  store.Summary
	Settings []string // names of the settings that move along
	Warnings []string

	hostname    string
	addresses   []netip.Addr // of the server
	usedPorts   []string     // on the server, in hex
	programSize int64
}

// spareBytes must stay free on the server's disk.
const spareBytes = 250e6

// Check checks everything that can be known before the manager stops. It changes nothing.
func (m *Move) Check(ctx context.Context, https HTTPS) (*Plan, error) {
	u, err := url.Parse(m.url)
	if err != nil {
		return nil, err
	}
	https.Listen = cmp.Or(https.Listen, defaultListen)
	p := &Plan{HTTPS: https, Server: m.Server, URL: m.url, hostname: u.Hostname()}
	port := cmp.Or(u.Port(), "443")
	if err := p.checkHTTPS(port); err != nil {
		return nil, err
	}
	if err := m.folder.check(ctx); err != nil {
		return nil, err
	}

	f, err := m.server.run(ctx, "inspect", m.folder.owner(), nil)
	if err != nil {
		return nil, err
	}
	if err := p.checkServer(f); err != nil {
		return nil, err
	}
	if err := m.planProgram(p, f); err != nil {
		return nil, err
	}
	if err := p.checkName(ctx, port); err != nil {
		return nil, err
	}

	c, err := m.takeCopy(ctx, p)
	if err != nil {
		return nil, err
	}
	c.remove()
	p.Summary, p.Settings, p.Warnings = c.summary, c.settings, append(p.Warnings, c.warnings...)
	return p, p.checkRoom(f, c)
}

// checkHTTPS checks that the manager can be reached with HTTPS at the public port, and only so.
func (p *Plan) checkHTTPS(publicPort string) error {
	host, port, err := net.SplitHostPort(p.Listen)
	if n, _ := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fleet.Errorf(fleet.Invalid, "--listen: %q is not an address with a port", p.Listen).WithHint("use the form 127.0.0.1:8080")
	}
	if p.ACMEEmail == "" {
		if isWildcard(host) || fleet.IsPublicHost(host) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("On %s, the console and the API are exposed to the internet over plain HTTP. "+
				"Close that port with a firewall, or use --listen 127.0.0.1:8080.", p.Listen))
		}
		return nil
	}

	if port != publicPort {
		return fleet.Errorf(fleet.Invalid, "--host has port %s, but the manager would listen on port %s", publicPort, port).
			WithHint("with --acme-email, omit --listen and the port in --host: Let's Encrypt connects to port 443")
	}
	if _, err := mail.ParseAddress(p.ACMEEmail); err != nil {
		return fleet.Errorf(fleet.Invalid, "--acme-email: %q is not an email address", p.ACMEEmail).WithHint("use the form ops@example.com")
	}
	if _, err := netip.ParseAddr(p.hostname); err == nil {
		return fleet.Errorf(fleet.Invalid, "--host: the certificate needs a DNS name, but %s is an IP address", p.hostname).WithHint("create a DNS record for the server")
	}
	return nil
}

func (p *Plan) checkServer(f facts) error {
	for _, text := range f["address"] {
		if a, err := netip.ParseAddr(text); err == nil {
			p.addresses = append(p.addresses, a.Unmap())
		}
	}
	p.usedPorts = f["port"]

	switch unit := f.get("unit"); {
	case f.get("system") != "Linux" || f.get("systemd") == "":
		return fleet.Errorf(fleet.Refused, "%s does not run Linux with systemd", p.Server).WithHint("choose a server with Debian or Ubuntu, for example")
	case f.get("missing") != "":
		return fleet.Errorf(fleet.Refused, "%s is missing these commands: %s", p.Server, strings.Join(f["missing"], ", ")).WithHint("install them there")
	case f.get("taken") != "":
		return fleet.Errorf(fleet.Conflict, "%s already appears to have a manager: %s", p.Server, strings.Join(f["taken"], "; ")).
			WithHint("a move never overwrites data. Choose another server or, if you do not need that manager, disable its service and move its data and settings elsewhere")
	case unit != "" && unit != fmt.Sprintf("%x", sha256.Sum256([]byte(deploy.Unit))):
		return fleet.Errorf(fleet.Conflict, "%s has its own /etc/systemd/system/talos-manager.service", p.Server).WithHint("a move never overwrites files: move that file elsewhere")
	case !p.canBind(p.Listen):
		return fleet.Errorf(fleet.Invalid, "--listen: %s has no address %s", p.Server, hostOf(p.Listen)).WithHint("use the form 127.0.0.1:8080")
	}

	if err := p.checkPortFree(p.Listen); err != nil {
		return fleet.Errorf(fleet.Conflict, "%w", err).
			WithHint("choose a free port with --listen. If a proxy serves HTTPS there, omit --acme-email and have it forward to --listen 127.0.0.1:8080")
	}
	return nil
}

// canBind reports whether the server has the host of a listen address.
func (p *Plan) canBind(listen string) bool {
	host := hostOf(listen)
	ip, _ := netip.ParseAddr(host)
	return isWildcard(host) || isLoopback(host) || slices.Contains(p.addresses, ip)
}

func (p *Plan) checkPortFree(listen string) error {
	_, text, _ := net.SplitHostPort(listen)
	if port, _ := strconv.Atoi(text); slices.Contains(p.usedPorts, fmt.Sprintf("%04X", port)) {
		return fmt.Errorf("port %d is in use on %s", port, p.Server)
	}
	return nil
}

func (m *Move) planProgram(p *Plan, f facts) (err error) {
	if p.Program, err = m.chooseProgram(f); err != nil || p.Program == "" {
		return err
	}
	info, err := os.Stat(p.Program)
	if err != nil || !info.Mode().IsRegular() {
		return fleet.Errorf(fleet.NotFound, "--binary: file %s not found", p.Program).WithHint("`make release` writes the binaries to dist/")
	}
	p.programSize, p.Replaces = info.Size(), parseBuild(f).Version
	return nil
}

// checkName refuses a name that does not resolve. Another address only gets a warning: it may be a proxy or NAT.
func (p *Plan) checkName(ctx context.Context, port string) error {
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", p.hostname)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "the name %s does not resolve: %w", p.hostname, err).WithHint("create a DNS record with the server's address, and wait for it to propagate")
	}
	var own, foreign []string
	for _, a := range found {
		if a = a.Unmap(); slices.Contains(p.addresses, a) {
			own = append(own, a.String())
		} else {
			foreign = append(foreign, a.String())
		}
	}
	if len(foreign) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s resolves to %s, which is not an address of the server. Unless that forwards to it, correct the DNS record first.",
			p.hostname, strings.Join(foreign, ", ")))
	}
	if len(own) == 0 {
		return nil
	}

	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(own[0], port))
	switch {
	case err == nil:
		return conn.Close()
	case !errors.Is(err, syscall.ECONNREFUSED):
		p.Warnings = append(p.Warnings, fmt.Sprintf("Port %s on the server is unreachable. If a firewall blocks it, open it first.", port))
	case p.ACMEEmail == "":
		p.Warnings = append(p.Warnings, fmt.Sprintf("No proxy listens on port %s of the server yet.", port))
	}
	return nil
}

// checkRoom counts the database four times: the copy, the restore's working copy, the new database and its log.
func (p *Plan) checkRoom(f facts, c *dataCopy) error {
	for _, disk := range []struct {
		fact, dir string
		need      int64
	}{
		{"free-program", "/usr/bin", p.programSize},
		{"free-data", "/var/lib", p.programSize + c.size + 3*c.dbSize + spareBytes}, // usually both are on one disk
	} {
		if kib, _ := strconv.ParseInt(f.get(disk.fact), 10, 64); kib*1024 < disk.need {
			return fleet.Errorf(fleet.Refused, "%s has %d MB free in %s, and the manager needs %d MB", p.Server, kib*1024/1e6, disk.dir, megabytes(disk.need)).WithHint("free up space there")
		}
	}
	return nil
}
