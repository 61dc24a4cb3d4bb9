-- Items of the checklist that the user has dismissed. Without a cluster, the item is dismissed for all clusters.
CREATE TABLE dismissed_precautions (
    id         TEXT PRIMARY KEY,
    cluster_id TEXT REFERENCES clusters (id) ON DELETE CASCADE,
    precaution TEXT NOT NULL
);

-- The last restore test of each cluster that a manager ran itself; what is JSON.
CREATE TABLE restore_runs (
    cluster_id  TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    what        TEXT NOT NULL,
    alive_until BIGINT NOT NULL
);

-- The checklist reads the control planes of all clusters, and must not scan their workers.
CREATE INDEX servers_control_planes ON servers (cluster_id) WHERE role = 'controlplane';
