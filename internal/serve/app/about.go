package app

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/store"
)

// aboutSettings returns the settings that the settings page shows. It contains no secrets.
func (a *App) aboutSettings() web.AppSettings {
	s := a.Settings
	proxies := make([]string, len(s.TrustedProxies))
	for i, p := range s.TrustedProxies {
		proxies[i] = p.String()
	}
	about := web.AppSettings{
		URL: s.URL, Listen: s.Listen, TLS: a.tls != nil, TrustedProxies: strings.Join(proxies, ", "), DataDir: s.DataDir, Database: "SQLite",
		SealKeyFile: sealKeyLocation(s), PasswordFile: a.Access.PasswordFile, Factory: s.FactoryURL, Images: s.Images,
		ViaManager: s.ImagesViaManager, ImageBytes: s.ImageCacheBytes, Robot: s.RobotURL, Cloud: s.CloudURL, SyncInterval: s.SyncInterval, CheckInterval: s.CheckInterval,
		CustomSSHKey: s.SSHKey != nil,
	}
	if a.Store.Adapter() == store.Postgres {
		about.Database = "PostgreSQL"
	}
	if !s.hasSealKeyFile() {
		about.SealKeyFile = ""
	}
	return about
}
