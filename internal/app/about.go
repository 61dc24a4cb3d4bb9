package app

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web"
)

// aboutSettings returns the settings that the settings page shows. It contains no secrets.
func (a *App) aboutSettings() web.AppSettings {
	s := a.Settings
	proxies := make([]string, len(s.Proxies))
	for i, p := range s.Proxies {
		proxies[i] = p.String()
	}
	about := web.AppSettings{
		URL: s.URL, Listen: s.Listen, TLS: a.tls != nil, Proxies: strings.Join(proxies, ", "), DataDir: s.DataDir, Database: "SQLite",
		SealKey: sealKeyLocation(s), PasswordFile: a.Access.PasswordFile, Factory: s.FactoryURL, Images: s.Images,
		ViaManager: s.ViaManager, ImageBytes: s.ImageCacheBytes, Robot: s.RobotURL, Cloud: s.CloudURL, SyncEvery: s.SyncInterval, LookEvery: s.CheckInterval,
		OwnKey: s.SSHKey != nil,
	}
	if a.Store.Adapter() == store.Postgres {
		about.Database = "PostgreSQL"
	}
	if !s.hasSealKeyFile() {
		about.SealKey = ""
	}
	return about
}
