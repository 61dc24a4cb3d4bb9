-- What the manager orders for a Cloud cluster, besides its node pools. spec is JSON. Control planes are not a row of
-- worker_groups, because an older replica would repair and delete them like workers.
CREATE TABLE cluster_specs (
    cluster_id TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    account_id TEXT NOT NULL,
    spec       TEXT NOT NULL
);
