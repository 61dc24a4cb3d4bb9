package backup

import "time"

// The files of a backup, besides the machine configs.
const (
	AboutFile    = "about.json"
	SecretsFile  = "secrets.yaml"
	SnapshotFile = "etcd.db"
)

// About is the content of AboutFile.
type About struct {
	At            time.Time `json:"at"`
	Cluster       string    `json:"cluster"`
	ConfigVersion string    `json:"configVersion,omitempty"` // set if it is older than Talos
	Endpoint      string    `json:"endpoint"`
	Etcd          string    `json:"etcd"`
	Issuer        string    `json:"issuer,omitempty"` // of service account tokens, if that is not the endpoint
	Kubernetes    string    `json:"kubernetes"`
	Members       []string  `json:"members"`
	Revision      int64     `json:"revision"`
	Source        string    `json:"source"`
	Talos         string    `json:"talos"`
}
