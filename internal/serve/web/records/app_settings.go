package records

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AppSettings is the program's configuration for display. It holds the locations of secrets, never their values.
type AppSettings struct {
	URL            string // HOST; "" if unset
	Listen         string
	TLS            bool   // the program terminates TLS itself
	TrustedProxies string // trusted to report client addresses
	DataDir        string
	Database       string // SQLite or PostgreSQL
	SealKeyFile    string // "" if the key is given as a setting
	PasswordFile   string // "" if the password is given as a setting
	CustomSSHKey   bool   // false if the key was generated
	Factory        string
	Images         map[fleet.Architecture]string // override the factory's images
	ViaManager     bool
	ImageBytes     int64
	Robot, Cloud   string // base URLs
	SyncInterval   time.Duration
	CheckInterval  time.Duration
}

// StorageSettings lists where data and secrets are stored.
func (a AppSettings) StorageSettings() []Setting {
	all := []Setting{{"Database", a.Database, "DATABASE_URL"}, {"Data directory", a.DataDir, "DATA_DIR"}}
	seal := Setting{"Seal key", "configured, not stored in a file", "SEAL_KEY"}
	if a.SealKeyFile != "" {
		seal.Value = "in the file " + a.SealKeyFile + ": back it up separately from the database"
	}
	password := Setting{"Admin password", "configured, not stored in a file", "BASIC_AUTH_PASSWORD"}
	if a.PasswordFile != "" {
		password.Value = "generated, in the file " + a.PasswordFile
	}
	return append(all, seal, password)
}

// ImageSettings lists where Talos images come from.
func (a AppSettings) ImageSettings() []Setting {
	all := []Setting{{"Image Factory", a.Factory, "FACTORY_URL"}}
	for _, arch := range slices.Sorted(maps.Keys(a.Images)) {
		if url := a.Images[arch]; url != "" {
			all = append(all, Setting{"Custom image for " + string(arch) + " servers", url, "TALOS_" + strings.ToUpper(string(arch)) + "_IMAGE_URL"})
		}
	}
	how := "By default, servers download images from the Image Factory"
	if a.ViaManager {
		how = "Servers download images from the manager’s cache"
	}
	return append(all, Setting{"Image source", how, "IMAGE_VIA_MANAGER"}, Setting{"Image cache size", fleet.FormatBytes(a.ImageBytes), "IMAGE_CACHE_SIZE"})
}

// NetworkSettings lists the listener, the polling intervals and the provider URLs.
func (a AppSettings) NetworkSettings() []Setting {
	proxies := Setting{"Trusted proxies", a.TrustedProxies, "TRUSTED_PROXIES"}
	if a.TrustedProxies == "" {
		proxies.Value = "none: the peer address is the client address"
	}
	listen := Setting{"Listen address", a.Listen + ", plain HTTP: terminate TLS at a proxy", "LISTEN"}
	if a.TLS {
		listen.Value = a.Listen + ", TLS"
	}
	return []Setting{
		listen, proxies,
		{"Account sync interval", fleet.FormatDuration(a.SyncInterval), "SYNC_EVERY"},
		{"Health check interval", fleet.FormatDuration(a.CheckInterval), "LOOK_EVERY"},
		{"Robot webservice", a.Robot, "ROBOT_URL"},
		{"Cloud API", a.Cloud, "HCLOUD_ENDPOINT"},
	}
}

// Setting is a read-only row of the settings page. Env names the variable that sets it at startup.
type Setting struct{ Label, Value, Env string }
