package app

import (
	"crypto/ed25519"
	"encoding/pem"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

var update = flag.Bool("update", false, "rewrite golden files")

// Docker Compose passes on the settings in .env, except for the container's own. The file holds keys, so it must stay out of Git
// and images.
func TestComposePassesOnEverySetting(t *testing.T) {
	read := func(file string) []byte {
		text, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	var compose struct {
		Services map[string]struct {
			EnvFile     string `yaml:"env_file"`
			Environment map[string]string
		}
	}
	if err := yaml.Unmarshal(read("compose.yaml"), &compose); err != nil {
		t.Fatal(err)
	}
	manager := compose.Services["manager"]
	if manager.EnvFile != ".env" {
		t.Errorf("the manager gets its settings from %q", manager.EnvFile)
	}
	own := []string{"LISTEN", "DATA_DIR", "DATABASE_URL"}
	for _, s := range List {
		value, set := manager.Environment[s.Env]
		if of := strings.HasPrefix(value, "${"+s.Env+":?"); slices.Contains(own, s.Env) != (set && !of) {
			t.Errorf("%s: the manager gets %q, whatever .env says", s.Env, value)
		}
	}
	for _, file := range []string{".gitignore", ".dockerignore"} {
		if !regexp.MustCompile(`(?m)^/?\.env$`).Match(read(file)) {
			t.Errorf("%s does not keep .env out", file)
		}
	}
}

func TestSettingsComeFromFlagsThenEnvironmentThenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "settings.yaml")
	if err := os.WriteFile(file, []byte("listen: :1\nlog-format: json\nsync-every: 5m\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"LISTEN": ":2", "SYNC_EVERY": "7m", "HOST": "talos.example.com", "BASIC_AUTH_PASSWORD": "p", "TALOS_ARM64_IMAGE_URL": "https://e.org/a.raw.xz"}
	s, err := Read(map[string]string{"listen": ":3"}, func(k string) string { return env[k] }, file)
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ why, got, want string }{
		{"the flag wins", s.Listen, ":3"},
		{"the environment wins over the file", s.SyncInterval.String(), "7m0s"},
		{"the file wins over the default", s.LogFormat, "json"},
		{"the default stands", s.LogLevel, "info"},
		{"a bare host gets https", s.URL, "https://talos.example.com"},
		{"the reference's image variable", s.Images[fleet.ARM64], "https://e.org/a.raw.xz"},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: %q, want %q", tc.why, tc.got, tc.want)
		}
	}
}

func TestPlatformsThatSetPORT(t *testing.T) {
	s, err := Read(nil, func(k string) string { return map[string]string{"PORT": "5000"}[k] }, "")
	if err != nil || s.Listen != ":5000" {
		t.Errorf("%q, %v", s.Listen, err)
	}
}

func TestHostDefaultsToTheHerokuDomain(t *testing.T) {
	for host, want := range map[string]string{"": "https://my-app-123.herokuapp.com", "tm.example.com": "https://tm.example.com"} {
		env := map[string]string{"HOST": host, "HEROKU_APP_DEFAULT_DOMAIN_NAME": "my-app-123.herokuapp.com"}
		if s, err := Read(nil, func(k string) string { return env[k] }, ""); err != nil || s.URL != want {
			t.Errorf("with HOST=%s: %q, %v", host, s.URL, err)
		}
	}
}

func TestAnSSHKeyIsReadWhateverBecameOfItsLineEnds(t *testing.T) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, end := range []string{"\n", "\r\n", `\n`, `\r\n`, " ", ""} {
		p := settingsParser{values: map[string]string{"ssh-private-key": strings.ReplaceAll(string(pem.EncodeToMemory(block)), "\n", end)}}
		if p.parseSSHKey("ssh-private-key") == nil {
			t.Errorf("the key with the line end %q is not read", end)
		}
	}
}

func TestAnUnusableSettingIsNamed(t *testing.T) {
	for _, tc := range []struct{ why, name, value string }{
		{"no URL", "robot-url", "robot"},
		{"no URL", "talos-amd64-image-url", "/images/talos.raw"},
		{"another database", "database-url", "mysql://x"},
		{"another adapter", "db-adapter", "oracle"},
		{"an adapter without address", "db-adapter", "postgresql"},
		{"no key", "ssh-private-key", "-----BEGIN nothing"},
		{"half a login", "hetzner-webservice-user", "#ws+x"},
		{"a key without certificate", "tls-key", "key.pem"},
		{"logs to nobody that is known", "node-logs-forward", "ftp://loki"},
		{"logs to pass on, but none that come", "node-logs-forward", "http://loki:3100"},
		{"a registry with a path", "mirror-registries", "ghcr.io,docker.io=https://harbor/v2/x"},
		{"no file with logins", "mirror-logins", "/nowhere/config.json"},
		{"no duration", "sync-every", "often"},
		{"more often than Robot allows", "sync-every", "1s"},
		{"samples too often", "sample-every", "1s"},
		{"samples too far apart for a rate", "sample-every", "1h"},
		{"a busy node would be unreachable", "node-timeout", "2s"},
		{"a probe would outlast try mode", "node-timeout", "31s"},
		{"no duration", "node-timeout", "10"},
		{"no port", "rescue-ssh-port", "ssh"},
		{"a pace that stands still", "pace", "0"},
		{"no network", "trusted-proxies", "10.0.0.0/99"},
		{"no format", "log-format", "xml"},
	} {
		_, err := Read(map[string]string{tc.name: tc.value}, func(string) string { return "" }, "")
		if fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" {
			t.Errorf("%s (%s=%s): %v, hint %q", tc.why, tc.name, tc.value, err, fleet.HintOf(err))
		}
	}

	file := filepath.Join(t.TempDir(), "settings.yaml")
	os.WriteFile(file, []byte("listn: :1\n"), 0o600)
	if _, err := Read(nil, func(string) string { return "" }, file); err == nil || !strings.Contains(err.Error(), `"listn"`) {
		t.Errorf("a key that is no setting: %v", err)
	}

	if _, err := Read(nil, func(string) string { return "" }, "/nonexistent/settings.yaml"); err == nil || !strings.Contains(err.Error(), "/nonexistent/settings.yaml") {
		t.Errorf("a file that is not there: %v", err)
	}
}

// The annotated sample documents the settings. It is generated from them and must parse.
func TestTheSampleIsTheDocumentation(t *testing.T) {
	file := filepath.Join("..", "..", "..", "docs", "talos-manager.sample.yaml")
	if *update {
		if err := os.WriteFile(file, []byte(sampleSettings()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil || string(have) != sampleSettings() {
		t.Errorf("docs/talos-manager.sample.yaml is not what the settings say (%v): run go test ./internal/serve/app -update", err)
	}
	uncommented := strings.ReplaceAll(string(have), "#listen:", "listen:")
	copied := filepath.Join(t.TempDir(), "settings.yaml")
	if err := os.WriteFile(copied, []byte(uncommented), 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err := Read(nil, func(string) string { return "" }, copied); err != nil || s.Listen != ":8080" {
		t.Errorf("the sample cannot be used: %v", err)
	}
}
