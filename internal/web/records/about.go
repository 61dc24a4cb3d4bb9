package records

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// About is how this program is set. Nothing secret is in it: where a secret is kept, not what it is.
type About struct {
	URL          string // HOST, "" if it is not set
	Listen       string
	TLS          bool   // it serves TLS itself
	Proxies      string // whose word for addresses is believed
	DataDir      string
	Database     string // SQLite or PostgreSQL
	SealKey      string // file with the key that seals secrets; "": it is a setting
	PasswordFile string // file with the generated password; "": it is a setting
	OwnKey       bool   // the SSH key is a setting; else it was generated
	Factory      string
	Images       map[fleet.Architecture]string // to write instead of the factory's
	ViaManager   bool
	ImageBytes   int64
	Robot, Cloud string // base addresses
	SyncEvery    time.Duration
	LookEvery    time.Duration
}

// Data is where things are kept.
func (a About) Data() []Setting {
	all := []Setting{{"Database", a.Database, "DATABASE_URL"}, {"Folder of its data", a.DataDir, "DATA_DIR"}}
	seal := Setting{"Key that encrypts secrets", "set, not kept in a file here", "SEAL_KEY"}
	if a.SealKey != "" {
		seal.Value = "in the file " + a.SealKey + ": back it up, apart from the database"
	}
	password := Setting{"Password of this page", "set, not kept in a file here", "BASIC_AUTH_PASSWORD"}
	if a.PasswordFile != "" {
		password.Value = "generated, in the file " + a.PasswordFile
	}
	return append(all, seal, password)
}

// ShownImages are where images of Talos come from, for people.
func (a About) ShownImages() []Setting {
	all := []Setting{{"Image factory", a.Factory, "FACTORY_URL"}}
	for _, arch := range slices.Sorted(maps.Keys(a.Images)) {
		if url := a.Images[arch]; url != "" {
			all = append(all, Setting{"Image for " + string(arch) + " servers, instead of the factory’s", url, "TALOS_" + strings.ToUpper(string(arch)) + "_IMAGE_URL"})
		}
	}
	how := "Servers fetch images from the factory themselves, unless an install says otherwise"
	if a.ViaManager {
		how = "Servers get images from this program, which fetches each once"
	}
	return append(all, Setting{"Images for servers", how, "IMAGE_VIA_MANAGER"}, Setting{"Space for images", page.FormatDiskSize(a.ImageBytes), "IMAGE_CACHE_SIZE"})
}

// Looks is how often the world is looked at, and where.
func (a About) Looks() []Setting {
	proxies := Setting{"Trusted proxies", a.Proxies, "TRUSTED_PROXIES"}
	if a.Proxies == "" {
		proxies.Value = "none: the address of a request is its peer’s"
	}
	listen := Setting{"Listens on", a.Listen + ", plain HTTP: a proxy before it does TLS", "LISTEN"}
	if a.TLS {
		listen.Value = a.Listen + ", TLS"
	}
	return []Setting{
		listen, proxies,
		{"Reads accounts every", fleet.FormatDuration(a.SyncEvery), "SYNC_EVERY"},
		{"Checks nodes every", fleet.FormatDuration(a.LookEvery), "LOOK_EVERY"},
		{"Robot webservice", a.Robot, "ROBOT_URL"},
		{"Cloud API", a.Cloud, "HCLOUD_ENDPOINT"},
	}
}

// Setting is a line of what is set: set where the program is started, not here.
type Setting struct{ What, Value, Env string }
