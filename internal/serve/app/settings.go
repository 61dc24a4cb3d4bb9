package app

import (
	"fmt"
	"io"
	"math"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/notify"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
)

// Setting describes one setting. It can be given as a flag, as an environment variable, or in the settings file.
type Setting struct {
	Name    string // of the flag and of the key in the file
	Env     string
	Default string
	Help    string
	Secret  bool
}

// List lists every setting, in the order of the sample file.
var List = []Setting{
	{"listen", "LISTEN", ":8080", "address to listen on; PORT sets only the port", false},
	{"host", "HOST", "", "public URL of the manager, like https://talos-manager.example.com; https:// is the default. Empty: machine configs are pushed to servers", false},
	{"tls-cert", "TLS_CERT", "", "file with the certificate chain, to serve TLS without a proxy", false},
	{"tls-key", "TLS_KEY", "", "file with the private key for tls-cert", false},
	{"acme-email", "ACME_EMAIL", "", "contact address for Let's Encrypt; if set, the manager obtains the certificate for host itself and must be reachable on port 443", false},
	{"acme-url", "ACME_URL", "https://acme-v02.api.letsencrypt.org/directory", "directory URL of the ACME CA", false},
	{"acme-eab-key-id", "ACME_EAB_KEY_ID", "", "key ID for a CA that requires external account binding (EAB)", false},
	{"acme-eab-hmac-key", "ACME_EAB_HMAC_KEY", "", "base64 HMAC key for acme-eab-key-id, as provided by the CA", true},
	{"trusted-proxies", "TRUSTED_PROXIES", "", "addresses or CIDRs of proxies whose X-Forwarded-For is trusted, comma-separated", false},
	{"kms-listen", "KMS_LISTEN", "", "listen address of the KMS that unlocks encrypted disks, like :4050; empty: disabled", false},
	{"kms-offline", "KMS_OFFLINE", "24h", "how long to keep unlocking encrypted disks while the database is unreachable", false},
	{"node-logs-listen", "NODE_LOGS_LISTEN", "", "address that receives node logs over TCP and UDP, like :5044; empty: disabled", false},
	{"node-logs-from", "NODE_LOGS_FROM", "", "additional addresses or CIDRs that may send logs, comma-separated, like 10.0.0.0/8; empty: only known servers", false},
	{"node-logs-size", "NODE_LOGS_SIZE", "5GB", "size limit for node logs in data-dir/logs; when full, the oldest logs of the node that uses the most are deleted", false},
	{"node-logs-keep", "NODE_LOGS_KEEP", "336h", "how long to keep node logs", false},
	{"node-logs-forward", "NODE_LOGS_FORWARD", "", "where to forward node logs: http://LOKI:3100, tcp://HOST:PORT (Talos format), syslog+tcp://HOST:601 or syslog+udp://HOST:514; empty: disabled", true},
	{"mirror-listen", "MIRROR_LISTEN", "", "address of the registry cache for nodes, like :5000; empty: disabled", false},
	{"mirror-registries", "MIRROR_REGISTRIES", "docker.io,ghcr.io,gcr.io,quay.io,registry.k8s.io,factory.talos.dev", "registries to cache, comma-separated; use NAME=URL to override a registry's URL", false},
	{"mirror-logins", "MIRROR_LOGINS", "", "file with registry credentials, like the config.json from docker login; empty: none", false},
	{"mirror-from", "MIRROR_FROM", "", "additional addresses or CIDRs that may pull images, comma-separated, like 10.0.0.0/8; empty: only known nodes", false},
	{"mirror-size", "MIRROR_SIZE", "20GB", "size limit of the registry cache in data-dir/mirror; the least recently used images are evicted", false},
	{"mail-server", "MAIL_SERVER", "", "SMTP server for email alerts: smtp://USER:PASSWORD@HOST:587, or smtps://…:465; empty: disabled", true},
	{"mail-from", "MAIL_FROM", "", "sender address for email alerts, like talos-manager@example.com", false},
	{"data-dir", "DATA_DIR", "talos-manager-data", "directory for the SQLite database, encryption key, password, node logs and caches", false},
	{"database-url", "DATABASE_URL", "", "Postgres URL: postgres://USER:PASSWORD@HOST:5432/DATABASE; empty: SQLite", true},
	{"db-adapter", "DB_ADAPTER", "", "database type, sqlite or postgresql; empty: postgresql if database-url is set", false},
	{"seal-key", "SEAL_KEY", "", "encryption key for secrets in the database: 32 bytes in hex or base64; required with Postgres; empty: a file in data-dir, created on first start", true},
	{"seal-key-file", "SEAL_KEY_FILE", "", "file with the encryption key, instead of seal.key in data-dir; reloaded when it changes", false},
	{"seal-key-command", "SEAL_KEY_COMMAND", "", "command that prints the encryption key, like 'vault read -field=key secret/talos-manager'", false},
	{"backup-dir", "BACKUP_DIR", "", "directory for daily database backups; empty: no backups", false},
	{"backup-keep", "BACKUP_KEEP", "14", "how many daily backups to keep", false},
	{"backup-recipient", "BACKUP_RECIPIENT", "", "age (age1…) or SSH public key to encrypt backups to; empty: only the secrets in them are encrypted", false},
	{"ssh-private-key", "SSH_PRIVATE_KEY", "", "private SSH key (PEM) for rescue systems; empty: an Ed25519 key is generated on first start", true},
	{"password", "BASIC_AUTH_PASSWORD", "", "password for the console and the API; empty: generated in data-dir on first start", true},
	{"oidc-issuer", "OIDC_ISSUER", "", "exact issuer URL of your OpenID Connect provider, for single sign-on (SSO); requires host. Empty: disabled", false},
	{"oidc-client-id", "OIDC_CLIENT_ID", "", "OIDC client ID; the redirect URI is HOST/login/oidc/callback", false},
	{"oidc-client-secret", "OIDC_CLIENT_SECRET", "", "OIDC client secret; empty: a public client", true},
	{"oidc-groups-claim", "OIDC_GROUPS_CLAIM", "groups", "claim that lists a user's groups", false},
	{"oidc-scopes", "OIDC_SCOPES", "", "scopes to request, comma-separated; empty: openid, profile and email, plus offline_access and groups if supported", false},
	{"oidc-consent", "OIDC_CONSENT", "auto", "when logins send prompt=consent, which some providers need for a refresh token: auto, always or never", false},
	{"oidc-domain", "OIDC_DOMAIN", "", "allow only users with a verified email address in this domain; for Google, only users of this Workspace", false},
	{"hetzner-cloud-api-token", "HETZNER_CLOUD_API_TOKEN", "", "API token of a Cloud project, to add an account at startup", true},
	{"hetzner-webservice-user", "HETZNER_WEBSERVICE_USER", "", "Robot webservice user, to add an account at startup", false},
	{"hetzner-webservice-password", "HETZNER_WEBSERVICE_PASSWORD", "", "password of the Robot webservice user", true},
	{"talos-amd64-image-url", "TALOS_AMD64_IMAGE_URL", "", "image for amd64 servers, instead of the one from the Image Factory", false},
	{"talos-arm64-image-url", "TALOS_ARM64_IMAGE_URL", "", "image for arm64 servers, instead of the one from the Image Factory", false},
	{"image-via-manager", "IMAGE_VIA_MANAGER", "no", "serve images from the manager, which downloads each once: yes or no. Servers must be able to reach host", false},
	{"image-cache-size", "IMAGE_CACHE_SIZE", "5GB", "size limit for images in data-dir/images; the least recently used are evicted", false},
	{"robot-url", "ROBOT_URL", "https://robot-ws.your-server.de", "base URL of the Robot webservice", false},
	{"cloud-url", "HCLOUD_ENDPOINT", "https://api.hetzner.cloud/v1", "base URL of the Cloud API", false},
	{"factory-url", "FACTORY_URL", "https://factory.talos.dev", "base URL of the Talos Image Factory", false},
	{"chart-mirror", "CHART_MIRROR", "", "Helm chart repository that replaces those of the built-in add-ons", false},
	{"sync-every", "SYNC_EVERY", "10m", "how often to sync servers from the accounts", false},
	{"look-every", "LOOK_EVERY", "30s", "how often to check the nodes", false},
	{"node-timeout", "NODE_TIMEOUT", "3s", "how long a node may take to answer a query, from 3s to 30s; " +
		"the other timeouts of calls to nodes grow in proportion", false},
	{"sample-every", "SAMPLE_EVERY", "1m", "how often to sample node usage, from 5s to 5m; 0 disables usage and pod lists", false},
	{"rescue-ssh-port", "RESCUE_SSH_PORT", "22", "SSH port of the rescue system; change it only for a simulator", false},
	{"pace", "PACE", "1", "divisor for wait times; timeouts stay at least 30s. Change it only for a simulator with a faster clock", false},
	{"history-keep", "HISTORY_KEEP", "8760h", "how long to keep events and finished operations with their logs; each server's last operation is always kept", false},
	{"history-most", "HISTORY_MOST", "100000", "maximum number of events, and of operations, to keep", false},
	{"audit-webhook", "AUDIT_WEBHOOK", "", "URL that receives each audit log entry as JSON, like https://USER:PASSWORD@HOST/PATH; empty: none", true},
	{"audit-syslog", "AUDIT_SYSLOG", "", "syslog server that receives each audit log entry: syslog+tls://HOST:6514 or syslog+tcp://HOST:601; empty: none", false},
	{"drain", "DRAIN", "0s", "how long to keep serving after a shutdown signal while /readyz fails, so that a load balancer can stop sending requests", false},
	{"log-format", "LOG_FORMAT", "text", "log format: text or json", false},
	{"log-level", "LOG_LEVEL", "info", "log level: debug, info, warn or error", false},
}

// Settings holds the validated settings.
type Settings struct {
	Listen         string
	URL            string // from the setting host; "" if not set
	TLSCert        string
	TLSKey         string
	ACMEEmail      string // "" disables ACME
	ACMEURL        string
	ACMEBinding    *acme.ExternalAccountBinding // optional
	TrustedProxies []netip.Prefix
	KMSListen      string        // "" disables the KMS for encrypted disks
	KMSMaxCacheAge time.Duration // how long the KMS works without the database
	NodeLogs       NodeLogSettings
	Mirror         MirrorSettings
	Audit          AuditSettings
	Mail           notify.Mail
	DataDir        string
	DatabaseURL    string // "" for SQLite
	SealKey        string
	SealKeyFile    string
	// SealKeyCommand is a shell command that prints the key.
	SealKeyCommand   string
	BackupRecipient  string // "" leaves backups unencrypted, except for their secrets
	BackupDir        string // "" disables daily backups
	BackupKeep       int
	SSHKey           ssh.Signer    // generated if nil
	Password         string        // generated if empty
	SignOn           signon.Config // zero without single sign-on
	CloudToken       string
	RobotUser        string
	RobotPass        string
	Images           map[fleet.Architecture]string
	ImagesViaManager bool  // servers download images from the manager
	ImageCacheBytes  int64 // disk space limit
	RobotURL         string
	CloudURL         string
	FactoryURL       string
	ChartMirror      string
	SyncInterval     time.Duration
	CheckInterval    time.Duration
	NodeTimeout      time.Duration // see package probe
	SampleInterval   time.Duration // divided by Pace; 0: disabled
	RescueSSHPort    int           // for rescue systems
	Pace             float64       // divides all waiting times
	DrainDelay       time.Duration
	HistoryMaxAge    time.Duration
	HistoryMaxCount  int
	LogFormat        string
	LogLevel         string

	BackupIdentity []byte    // decrypts backups; set by commands, not a setting
	Stdin          io.Reader // source of the backup "-"; set by commands

	Explicit map[string]bool // names of the settings that were set explicitly
	// AcceptDatabase accepts the database even if the data directory had another or a newer one. It applies to one start only.
	AcceptDatabase bool

	given        map[string]string // values of the explicit settings, by variable name
	importsRails bool              // see ImportRails
}

// Read merges and validates the settings. Flags override the environment, which overrides the file, which overrides the
// defaults. flags must contain only the flags that were given. An error names the invalid setting.
func Read(flags map[string]string, getenv func(string) string, file string) (Settings, error) {
	values, err := readSettingsFile(file)
	if err != nil {
		return Settings{}, err
	}
	explicit, given := map[string]bool{}, map[string]string{}
	for _, s := range List {
		if v := getenv(s.Env); v != "" {
			values[s.Name] = v
		}
		if v, ok := flags[s.Name]; ok {
			values[s.Name] = v
		}
		if explicit[s.Name] = values[s.Name] != ""; explicit[s.Name] {
			given[s.Env] = values[s.Name]
		} else {
			values[s.Name] = s.Default
		}
	}
	if port := getenv("PORT"); port != "" && getenv("LISTEN") == "" && flags["listen"] == "" {
		values["listen"] = ":" + port
	}
	if values["host"] == "" { // Heroku sets this to the app's domain
		values["host"] = getenv("HEROKU_APP_DEFAULT_DOMAIN_NAME")
	}
	s, err := parseSettings(values)
	s.Explicit, s.given = explicit, given
	return s, err
}

// readSettingsFile reads a YAML settings file. Unknown keys are errors.
func readSettingsFile(file string) (map[string]string, error) {
	values := map[string]string{}
	if file == "" {
		return values, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "settings: %w", err)
	}
	var raw map[string]any
	if err := yamlnode.Unmarshal(text, &raw, yamlnode.File); err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "settings file %s: %w", file, err)
	}
	for name, value := range raw {
		if !slices.ContainsFunc(List, func(s Setting) bool { return s.Name == name }) {
			return nil, fleet.Errorf(fleet.Invalid, "settings file %s: unknown setting %q", file, name).
				WithHint("`talos-manager serve --help` lists them")
		}
		if value != nil {
			values[name] = strings.TrimSpace(fmt.Sprint(value))
		}
	}
	return values, nil
}

// settingsParser converts raw values to typed settings and keeps the first error.
type settingsParser struct {
	values map[string]string
	err    error
}

func (p *settingsParser) fail(name, format string, args ...any) {
	if p.err == nil {
		i := slices.IndexFunc(List, func(s Setting) bool { return s.Name == name })
		p.err = fleet.Errorf(fleet.Invalid, "setting %s (%s): %s", name, List[i].Env, fmt.Sprintf(format, args...)).
			WithHint("%s", List[i].Help)
	}
}

func parseSettings(values map[string]string) (Settings, error) {
	c := &settingsParser{values: values}
	s := Settings{
		Listen: values["listen"], URL: c.parseHost("host"), TLSCert: values["tls-cert"], TLSKey: values["tls-key"],
		TrustedProxies: c.parseNetworks("trusted-proxies"), DataDir: values["data-dir"], DatabaseURL: c.parseDatabaseURL(),
		SealKey: values["seal-key"], SealKeyFile: values["seal-key-file"], SealKeyCommand: values["seal-key-command"], BackupRecipient: c.parseRecipient("backup-recipient"), BackupDir: values["backup-dir"], BackupKeep: int(c.parseNumber("backup-keep", 1, 10000)), Password: values["password"],
		CloudToken: values["hetzner-cloud-api-token"], RobotUser: values["hetzner-webservice-user"], RobotPass: values["hetzner-webservice-password"],
		Images:           map[fleet.Architecture]string{fleet.AMD64: c.parseURL("talos-amd64-image-url"), fleet.ARM64: c.parseURL("talos-arm64-image-url")},
		ImagesViaManager: c.parseEnum("image-via-manager", "yes", "no") == "yes", ImageCacheBytes: c.parseByteSize("image-cache-size", 500_000_000),
		RobotURL: c.parseURL("robot-url"), CloudURL: c.parseURL("cloud-url"), FactoryURL: c.parseURL("factory-url"),
		ChartMirror: c.parseURL("chart-mirror"),
		KMSListen:   values["kms-listen"], KMSMaxCacheAge: c.parseDuration("kms-offline", 0),
		ACMEEmail: firstEmailAddress(values["acme-email"]), ACMEURL: c.parseURL("acme-url"), ACMEBinding: c.parseACMEBinding(),
		DrainDelay: c.parseDuration("drain", 0), HistoryMaxAge: c.parseDuration("history-keep", 24*time.Hour), HistoryMaxCount: int(c.parseNumber("history-most", 1000, 1e9)),
		NodeLogs: c.parseNodeLogs(), Mirror: c.parseMirror(), Mail: c.parseMail(), Audit: c.parseAudit(),
		SyncInterval: c.parseDuration("sync-every", time.Minute), CheckInterval: c.parseDuration("look-every", time.Second),
		RescueSSHPort: int(c.parseNumber("rescue-ssh-port", 1, 65535)), Pace: c.parseNumber("pace", 1, 1000),
		LogFormat: c.parseEnum("log-format", "text", "json"), LogLevel: c.parseEnum("log-level", "debug", "info", "warn", "error"),
	}
	s.SSHKey = c.parseSSHKey("ssh-private-key")
	s.SampleInterval = c.parseSampleInterval(s.Pace)
	s.NodeTimeout = c.parseNodeTimeout()
	s.SignOn = c.parseSignOn(s.URL)

	if given := map[bool]int{true: 1}; given[s.SealKey != ""]+given[s.SealKeyFile != ""]+given[s.SealKeyCommand != ""] > 1 {
		c.fail("seal-key", "seal-key, seal-key-file and seal-key-command are mutually exclusive")
	}
	if (s.TLSCert == "") != (s.TLSKey == "") {
		c.fail("tls-key", "tls-cert and tls-key must be set together")
	}
	if s.ACMEEmail != "" && (s.TLSCert != "" || !strings.HasPrefix(s.URL, "https://")) {
		c.fail("acme-email", "requires host as https://NAME, and no tls-cert")
	}
	if (s.RobotUser == "") != (s.RobotPass == "") {
		c.fail("hetzner-webservice-user", "user and password must be set together")
	}

	if s.TLSCert != "" {
		for _, name := range []string{"tls-cert", "tls-key"} {
			if _, err := os.Stat(values[name]); err != nil {
				c.fail(name, "%v", err)
			}
		}
	}
	return s, c.err
}

func (p *settingsParser) parseRecipient(name string) string {
	if p.values[name] != "" {
		if _, err := agekey.ParseRecipient(p.values[name]); err != nil {
			p.fail(name, "%v", err)
		}
	}
	return p.values[name]
}

func (p *settingsParser) parseMail() notify.Mail {
	m, err := notify.ParseMail(p.values["mail-server"], p.values["mail-from"])
	if err != nil {
		p.fail("mail-server", "%v", err)
	}
	return m
}

func (p *settingsParser) parseURL(name string) string {
	v := strings.TrimSuffix(p.values[name], "/")
	if v == "" {
		return ""
	}
	u, err := url.Parse(v)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		p.fail(name, "%q is not an http or https URL", v)
	}
	return v
}

// parseHost also accepts a bare host name, like the reference application's HOST.
func (p *settingsParser) parseHost(name string) string {
	if v := p.values[name]; v != "" && !strings.Contains(v, "://") {
		p.values[name] = "https://" + v
	}
	return p.parseURL(name)
}

func (p *settingsParser) parseDatabaseURL() string {
	address := p.values["database-url"]
	switch p.values["db-adapter"] {
	case "", "postgresql", "postgres":
		if p.values["db-adapter"] != "" && address == "" {
			p.fail("database-url", "db-adapter is %s, but no URL is set", p.values["db-adapter"])
		}
	case "sqlite", "sqlite3":
		return ""
	default:
		p.fail("db-adapter", "%q is neither sqlite nor postgresql", p.values["db-adapter"])
	}
	if address != "" && !strings.HasPrefix(address, "postgres://") && !strings.HasPrefix(address, "postgresql://") {
		p.fail("database-url", "must start with postgres://")
	}
	return address
}

func (p *settingsParser) parseNetworks(name string) []netip.Prefix {
	var out []netip.Prefix
	for part := range strings.SplitSeq(p.values[name], ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		if a, err := netip.ParseAddr(part); err == nil {
			out = append(out, netip.PrefixFrom(a, a.BitLen()))
			continue
		}
		prefix, err := netip.ParsePrefix(part)
		if err != nil {
			p.fail(name, "%q is not a valid address or CIDR", part)
		}
		out = append(out, prefix)
	}
	return out
}

func (p *settingsParser) parseDuration(name string, minimum time.Duration) time.Duration {
	d, err := fleet.ParseSpan(p.values[name])
	if err != nil || d < minimum {
		p.fail(name, "%q is not a duration of at least %s", p.values[name], minimum)
	}
	return d
}

func (p *settingsParser) parseNumber(name string, minimum, maximum float64) float64 {
	n, err := strconv.ParseFloat(p.values[name], 64)
	if err != nil || n < minimum || n > maximum {
		p.fail(name, "%q is not a number from %g to %g", p.values[name], minimum, maximum)
	}
	return n
}

// parseByteSize parses a size such as 5GB or 500 MB.
func (p *settingsParser) parseByteSize(name string, minimum int64) int64 {
	text := strings.ToUpper(strings.ReplaceAll(p.values[name], " ", ""))
	unit := int64(1)
	for suffix, n := range map[string]int64{"MB": 1e6, "GB": 1e9, "TB": 1e12} {
		if number, ok := strings.CutSuffix(text, suffix); ok {
			text, unit = number, n
		}
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 || n > math.MaxInt64/unit || n*unit < minimum {
		p.fail(name, "%q is not a size of at least %d MB, like 5GB", p.values[name], minimum/1e6)
		return 0
	}
	return n * unit
}

func (p *settingsParser) parseEnum(name string, allowed ...string) string {
	if !slices.Contains(allowed, p.values[name]) {
		p.fail(name, "%q is not one of %s", p.values[name], strings.Join(allowed, ", "))
	}
	return p.values[name]
}

func (p *settingsParser) parseSSHKey(name string) ssh.Signer {
	if p.values[name] == "" {
		return nil
	}
	signer, err := ssh.ParsePrivateKey([]byte(agekey.RestoreLineEnds(p.values[name])))
	if err != nil {
		p.fail(name, "%v", err)
	}
	return signer
}

func (p *settingsParser) parseNodeTimeout() time.Duration {
	const name = "node-timeout"
	d, err := fleet.ParseSpan(p.values[name])
	if err != nil || d < probe.DefaultTimeout || d > probe.MaxTimeout {
		p.fail(name, "%q is not a duration from %s to %s, such as 10s", p.values[name], probe.DefaultTimeout, probe.MaxTimeout)
	}
	return d
}

func (p *settingsParser) parseSampleInterval(pace float64) time.Duration {
	d := p.parseDuration("sample-every", 0)
	if d == 0 {
		return 0
	}
	if d < usage.MinInterval || d > usage.MaxInterval {
		p.fail("sample-every", "%q is not between 5s and 5m; use 0 to disable sampling", p.values["sample-every"])
	}
	return max(time.Duration(float64(d)/pace), usage.MinInterval)
}
