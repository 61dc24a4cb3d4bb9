-- The last pod list of a cluster. It and its rows in node_pods are unknown after expires_at. warnings is JSON.
CREATE TABLE pod_lists (
    cluster_id TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    listed_at  BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    warnings   TEXT NOT NULL
);

-- requests and pods are JSON. digest covers the columns after it.
CREATE TABLE node_pods (
    server_id  TEXT PRIMARY KEY REFERENCES servers (id) ON DELETE CASCADE,
    cluster_id TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    digest     TEXT NOT NULL,
    requests   TEXT NOT NULL,
    node_created_at BIGINT NOT NULL,
    omitted    BIGINT NOT NULL,
    pods       TEXT NOT NULL
);
CREATE INDEX node_pods_cluster ON node_pods (cluster_id);
