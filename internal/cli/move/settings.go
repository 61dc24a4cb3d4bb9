package move

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// Paths on the server, as the unit has them.
const (
	remoteDataDir = "/var/lib/talos-manager"
	remoteEnvFile = "/etc/talos-manager/env"
)

// localSettings describe how the manager ran on this computer. The server has its own.
var localSettings = []string{
	"LISTEN", "HOST", "TLS_CERT", "TLS_KEY", "ACME_EMAIL", "TRUSTED_PROXIES",
	"DATA_DIR", "DATABASE_URL", "DB_ADAPTER", "SEAL_KEY_FILE", "SEAL_KEY_COMMAND",
}

// nodeListeners are the settings of the ports that nodes connect to.
var nodeListeners = []string{"KMS_LISTEN", "NODE_LOGS_LISTEN", "MIRROR_LISTEN"}

// addSettings adds the server's settings: those of the last start here, adapted to the server, and the plan's.
func (c *dataCopy) addSettings(last map[string]string, p *Plan) error {
	all := maps.Clone(last)
	for _, name := range localSettings {
		delete(all, name)
	}
	if err := c.adaptPaths(all); err != nil {
		return err
	}
	if err := c.adaptAddresses(all, p); err != nil {
		return err
	}
	c.settings = slices.Sorted(maps.Keys(all))

	all["HOST"], all["LISTEN"] = p.URL, p.Listen
	if p.ACMEEmail != "" {
		all["ACME_EMAIL"] = p.ACMEEmail
	} else if isLoopback(hostOf(p.Listen)) {
		all["TRUSTED_PROXIES"] = "127.0.0.1,::1"
	}
	if _, err := app.Read(nil, func(name string) string { return all[name] }, ""); err != nil {
		return err
	}
	if all["MIRROR_LOGINS"] != "" { // only now, because app.Read opens the file
		all["MIRROR_LOGINS"] = remoteDataDir + "/mirror-logins.json"
	}

	text, err := formatEnvFile(all)
	c.texts["settings"] = text
	return err
}

func (c *dataCopy) adaptPaths(all map[string]string) error {
	if dir := all["BACKUP_DIR"]; dir != "" {
		all["BACKUP_DIR"] = remoteDataDir + "/backups"
		c.warnf("The manager's daily backups in %s are not moved. New ones go to %s on the server: copy them elsewhere.", dir, all["BACKUP_DIR"])
	}
	if file := all["MIRROR_LOGINS"]; file != "" {
		if err := c.addFile("data/mirror-logins.json", file); err != nil {
			return fleet.Errorf(fleet.NotFound, "setting MIRROR_LOGINS: %w", err).WithHint("restore the file, or restart the manager without this setting")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if strings.HasPrefix(name, "OTEL_") && (strings.HasSuffix(name, "_CERTIFICATE") || strings.HasSuffix(name, "_KEY")) {
			return fleet.Errorf(fleet.Refused, "%s refers to a local file, which is not moved", name).
				WithHint("restart the manager without the OTEL_ variables, and set them on the server after the move")
		}
	}
	return nil
}

func (c *dataCopy) adaptAddresses(all map[string]string, p *Plan) error {
	for _, name := range nodeListeners {
		listen := all[name]
		if listen == "" {
			continue
		}
		if !p.canBind(listen) { // all addresses instead would open a private port to the internet
			delete(all, name)
			c.warnf("%s=%s is not moved: the server has no such address. Set it in %s afterward.", name, listen, remoteEnvFile)
			continue
		}
		if err := p.checkPortFree(listen); err != nil {
			return fleet.Errorf(fleet.Conflict, "setting %s: %w", name, err).WithHint("free the port, or restart the manager with another one")
		}
	}

	var loopback []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if u, err := url.Parse(all[name]); err == nil && isLoopback(u.Hostname()) {
			loopback = append(loopback, name)
		}
	}
	if len(loopback) > 0 {
		c.warnf("These settings use a loopback address, which will refer to the server instead of the local machine: %s.", strings.Join(loopback, ", "))
	}
	return nil
}

func (c *dataCopy) warnf(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

// formatEnvFile formats variables for systemd's EnvironmentFile. Within double quotes, it takes everything as text except these
// four characters, as systemd.exec(5) describes.
func formatEnvFile(all map[string]string) (string, error) {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !utf8.ValidString(all[name]) || strings.ContainsAny(all[name], "\x00\ufeff") {
			return "", fleet.Errorf(fleet.Invalid, "systemd cannot pass on the setting %s: it is not UTF-8 text", name).WithHint("restart the manager with another value")
		}
		fmt.Fprintf(&b, "%s=\"%s\"\n", name, escape.Replace(all[name]))
	}
	return b.String(), nil
}

// CheckSettings compares the flags of a repeated move with the server's settings, which only the user changes after the handover.
// An empty https is not compared.
func (m *Move) CheckSettings(ctx context.Context, https HTTPS) error {
	there, err := m.server.run(ctx, "settings", m.Mark.ID, nil)
	if err != nil {
		return err
	}
	edits := findEdits(there, m.url, https)
	if len(edits) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Conflict, "the manager was handed over to %s with settings that differ from these flags", m.Server).
		WithHint("in %s there, change %s. Run `systemctl restart talos-manager` there, and repeat the command. Or repeat it with the server's values",
			remoteEnvFile, strings.Join(edits, ", "))
}

// findEdits describes how the server's settings must change to agree with the flags.
func findEdits(there facts, url string, https HTTPS) (edits []string) {
	want := map[string]string{"HOST": url}
	if https != (HTTPS{}) {
		want["LISTEN"], want["ACME_EMAIL"] = cmp.Or(https.Listen, defaultListen), https.ACMEEmail
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		got := ""
		if lines := there[name]; len(lines) > 0 {
			got = strings.Trim(lines[len(lines)-1], ` "'`) // the last one counts
		}
		if name == "HOST" && got != "" {
			got = strings.ToLower(withScheme(got))
		}
		if got != want[name] {
			edits = append(edits, fmt.Sprintf("%s from %q to %q", name, got, want[name]))
		}
	}
	return edits
}

// oldURLs returns the URLs under which a context may know the manager on this computer.
func oldURLs(last map[string]string) (all []string) {
	if last["HOST"] != "" {
		all = append(all, withScheme(last["HOST"]))
	}
	host, port, _ := net.SplitHostPort(last["LISTEN"])
	hosts := []string{host}
	if isLoopback(host) || isWildcard(host) {
		hosts = []string{"127.0.0.1", "localhost", "::1"}
	}
	for _, host := range hosts {
		all = append(all, "http://"+net.JoinHostPort(host, port), "https://"+net.JoinHostPort(host, port))
	}
	return all
}

// parseHost returns the URL for a public name.
func parseHost(host string) (string, error) {
	u, err := url.Parse(withScheme(host))
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.String() != "https://"+u.Host {
		return "", fleet.Errorf(fleet.Invalid, "--host: %q is not a valid HTTPS hostname", host).WithHint("use the form manager.example.com")
	}
	return strings.ToLower(u.String()), nil
}

func withScheme(host string) string {
	if host = strings.TrimSuffix(host, "/"); strings.Contains(host, "://") {
		return host
	}
	return "https://" + host
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func isLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

func isWildcard(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "" || ip.IsUnspecified()
}
