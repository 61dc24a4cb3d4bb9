package mirror

import (
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/docker/cli/cli/config/types"
	"github.com/google/go-containerregistry/pkg/authn"
)

// Logins holds registry credentials from a file in the format of `docker login`. The file is reloaded when it changes.
type Logins struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex
	file    *configfile.ConfigFile
	modTime time.Time
}

// OpenLogins loads the credentials at path.
func OpenLogins(path string, log *slog.Logger) (*Logins, error) {
	l := &Logins{path: path, log: log}
	return l, l.reloadIfChanged()
}

func (l *Logins) reloadIfChanged() error {
	info, err := os.Stat(l.path)
	if err != nil || info.ModTime().Equal(l.modTime) {
		return err
	}
	file, err := os.Open(l.path)
	if err != nil {
		return err
	}
	defer file.Close()
	loaded, err := config.LoadFromReader(file)
	if err != nil {
		return fmt.Errorf("%s is not in the `docker login` format: %w", l.path, err)
	}
	l.file, l.modTime = loaded, info.ModTime()
	return nil
}

// authFor returns the credentials for a registry. If the file has become unreadable, the last loaded version applies.
func (l *Logins) authFor(r Registry, host string) authn.AuthConfig {
	if l == nil {
		return authn.AuthConfig{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.reloadIfChanged(); err != nil {
		l.log.Warn("registry logins cannot be reloaded", "error", err)
	}
	keys := []string{r.Name, host}
	if r.Name == dockerHub {
		keys = append(keys, authn.DefaultAuthKey)
	}
	for _, key := range keys {
		got, err := l.file.GetAuthConfig(key)
		if err != nil {
			l.log.Warn("a registry login cannot be read", "registry", r.Name, "error", err)
			continue
		}
		got.ServerAddress = "" // always set, so ignore it in the comparison
		if got != (types.AuthConfig{}) {
			return authn.AuthConfig{Username: got.Username, Password: got.Password, Auth: got.Auth, IdentityToken: got.IdentityToken, RegistryToken: got.RegistryToken}
		}
	}
	return authn.AuthConfig{}
}
