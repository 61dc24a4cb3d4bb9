package rails

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Database holds the rows of the Rails application, in the order of their IDs. NULL and a missing column are the zero value.
type Database struct {
	APIKeys        []apiKey        `json:"api_keys"`
	VSwitches      []vSwitch       `json:"hetzner_vswitches"`
	Clusters       []clusterRow    `json:"clusters"`
	Configs        []config        `json:"configs"`
	Servers        []server        `json:"servers"`
	MachineConfigs []machineConfig `json:"machine_configs"`
	Rules          []rule          `json:"label_and_taint_rules"`
	Schematics     []schematic     `json:"talos_image_factory_schematics"`
	Settings       []settings      `json:"talos_image_factory_settings"`
}

type apiKey struct {
	ID       int64          `json:"id"`
	Provider fleet.Provider `json:"provider"`
	Name     string         `json:"name"`   // at Robot, the user
	Secret   string         `json:"secret"` // "" if it cannot be decrypted
}

type vSwitch struct {
	ID   int64  `json:"id"` // Robot's number
	Name string `json:"name"`
	VLAN int    `json:"vlan"`
}

type clusterRow struct {
	ID        int64  `json:"id"`
	Name      string `json:"name"`
	Endpoint  string `json:"endpoint"`
	Secrets   string `json:"secrets"` // "" if they cannot be decrypted
	VSwitchID int64  `json:"hetzner_vswitch_id"`
}

type config struct {
	ID                int64   `json:"id"`
	Name              string  `json:"name"`
	KubernetesVersion string  `json:"kubernetes_version"`
	KubeSpan          boolean `json:"kubespan"`
	Patch             string  `json:"patch"`
	PatchControlPlane string  `json:"patch_control_plane"`
	PatchWorker       string  `json:"patch_worker"`
}

type server struct {
	ID           int64              `json:"id"` // Hetzner's number
	Type         string             `json:"type"`
	Name         string             `json:"name"`
	IP           string             `json:"ip"`
	IPv6         string             `json:"ipv6"`
	Product      string             `json:"product"`
	Status       string             `json:"status"`
	DataCenter   string             `json:"data_center"`
	Architecture fleet.Architecture `json:"architecture"`
	Cancelled    boolean            `json:"cancelled"`
	APIKeyID     int64              `json:"api_key_id"`
	VSwitchID    int64              `json:"hetzner_vswitch_id"`
	ClusterID    int64              `json:"cluster_id"`
	SchematicID  int64              `json:"talos_image_factory_schematic_id"`
	InstallDisk  string             `json:"bootstrap_disk_wwid"`
}

func (s server) provider() fleet.Provider {
	if s.Type == "Server::HetznerCloud" {
		return fleet.HetznerCloud
	}
	return fleet.HetznerRobot
}

// title names a server in a note. A new server has no name.
func (s server) title() string {
	if s.Name == "" {
		return fmt.Sprint("server ", s.ID)
	}
	return "server " + s.Name
}

// machineConfig is an assignment. Its column install_disk is not read: the form stopped sending it, so it is mostly the default.
type machineConfig struct {
	ID            int64  `json:"id"`
	ServerID      int64  `json:"server_id"`
	ConfigID      int64  `json:"config_id"`
	Hostname      string `json:"hostname"`
	PrivateIP     string `json:"private_ip"`
	EphemeralDisk string `json:"ephemeral_disk_identifier"`
}

type rule struct {
	ID     int64  `json:"id"`
	Match  string `json:"match"`
	Labels string `json:"labels"`
	Taints string `json:"taints"`
}

type schematic struct {
	ID   int64  `json:"id"`
	Name string `json:"name"`
	Body string `json:"body"`
}

// settings holds the defaults of new installs.
type settings struct {
	Version     string `json:"version"`
	SchematicID int64  `json:"talos_image_factory_schematic_id"`
}

// boolean is true and false in Postgres, and 1 and 0 in SQLite.
type boolean bool

func (b *boolean) UnmarshalJSON(text []byte) error {
	*b = string(text) == "true" || string(text) == "1"
	return nil
}

// Read reads and decrypts the database at a Postgres URL or in a SQLite file. getenv returns the application's variables.
func Read(ctx context.Context, from string, getenv func(string) string) (*Database, error) {
	tables, err := store.ReadRails(ctx, from)
	if err != nil {
		return nil, err
	}
	if tables["servers"] == nil || tables["machine_configs"] == nil || tables["clusters"] == nil {
		return nil, fleet.Errorf(fleet.Refused, "the database is from a Rails application release before April 2023").
			WithHint("deploy its last release, which migrates the database, and try again")
	}

	db := &Database{}
	text, err := json.Marshal(tables)
	if err == nil {
		err = json.Unmarshal(text, db)
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the tables do not match the Rails application's schema: %w", err)
	}
	if err := db.decrypt(getenv); err != nil {
		return nil, err
	}
	if len(db.APIKeys) == 0 {
		db.addKeysOfVariables(getenv)
	}
	return db, nil
}

// addKeysOfVariables adds the credentials of a release before July 2025, which had them in variables.
func (db *Database) addKeysOfVariables(getenv func(string) string) {
	for i, key := range []apiKey{
		{Provider: fleet.HetznerRobot, Name: getenv("HETZNER_WEBSERVICE_USER"), Secret: getenv("HETZNER_WEBSERVICE_PASSWORD")},
		{Provider: fleet.HetznerCloud, Name: "Hetzner Cloud", Secret: getenv("HETZNER_CLOUD_API_TOKEN")},
	} {
		if key.Secret == "" {
			continue
		}
		key.ID = int64(i + 1)
		db.APIKeys = append(db.APIKeys, key)
		for j, s := range db.Servers {
			if s.provider() == key.Provider {
				db.Servers[j].APIKeyID = key.ID
			}
		}
	}
}

// rowHeader returns the header of the document that a row becomes. Its source names the row.
func rowHeader(name, table string, id int64) fleetfile.Header {
	return fleetfile.Header{Name: name, Source: fleetfile.Source{File: fmt.Sprintf("Rails %s %d", table, id)}}
}
