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
	all := []Setting{{"Database", a.Database, "DATABASE_URL"}, {"Folder of its data", a.DataDir, "DATA_DIR"}}
	seal := Setting{"Key that encrypts secrets", "set, not kept in a file here", "SEAL_KEY"}
	if a.SealKeyFile != "" {
		seal.Value = "in the file " + a.SealKeyFile + ": back it up, apart from the database"
	}
	password := Setting{"Password of this page", "set, not kept in a file here", "BASIC_AUTH_PASSWORD"}
	if a.PasswordFile != "" {
		password.Value = "generated, in the file " + a.PasswordFile
	}
	return append(all, seal, password)
}

// ImageSettings lists where Talos images come from.
func (a AppSettings) ImageSettings() []Setting {
	all := []Setting{{"Image factory", a.Factory, "FACTORY_URL"}}
	for _, arch := range slices.Sorted(maps.Keys(a.Images)) {
		if url := a.Images[arch]; url != "" {
			all = append(all, Setting{"Image for " + string(arch) + " servers, instead of the factory’s", url, "TALOS_" + strings.ToUpper(string(arch)) + "_IMAGE_URL"})
		}
	}
	how := "Servers fetch images from the factory themselves, unless an install says otherwise"
	if a.ViaManager {
		how = "Servers get images from the manager, which downloads each once"
	}
	return append(all, Setting{"Images for servers", how, "IMAGE_VIA_MANAGER"}, Setting{"Space for images", fleet.FormatBytes(a.ImageBytes), "IMAGE_CACHE_SIZE"})
}

// NetworkSettings lists the listener, the polling intervals and the provider URLs.
func (a AppSettings) NetworkSettings() []Setting {
	proxies := Setting{"Trusted proxies", a.TrustedProxies, "TRUSTED_PROXIES"}
	if a.TrustedProxies == "" {
		proxies.Value = "none: the address of a request is its peer’s"
	}
	listen := Setting{"Listens on", a.Listen + ", plain HTTP: a proxy in front of it does TLS", "LISTEN"}
	if a.TLS {
		listen.Value = a.Listen + ", TLS"
	}
	return []Setting{
		listen, proxies,
		{"Reads accounts every", fleet.FormatDuration(a.SyncInterval), "SYNC_EVERY"},
		{"Checks nodes every", fleet.FormatDuration(a.CheckInterval), "LOOK_EVERY"},
		{"Robot webservice", a.Robot, "ROBOT_URL"},
		{"Cloud API", a.Cloud, "HCLOUD_ENDPOINT"},
	}
}

// Setting is a read-only row of the settings page. Env names the variable that sets it at startup.
type Setting struct{ Label, Value, Env string }
