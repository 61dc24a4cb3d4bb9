package fleet

import "time"

// EtcdSnapshot describes a copy of a cluster's etcd database.
type EtcdSnapshot struct {
	ID        string
	ClusterID string
	Source    string // the server that it was taken from, or the name of the uploaded file
	Revision  int64  // etcd revision; higher is newer
	Size      int64  // bytes
	// HasChecksum is set if the file ends with its own checksum, as etcd's snapshots do. A plain copy of the database file has none.
	HasChecksum bool
	MadeAt      time.Time
}
