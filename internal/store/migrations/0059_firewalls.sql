-- A cluster's firewall, as JSON: people's settings, what Kubernetes reports, and the rules that are part of the machine configs.
CREATE TABLE firewalls (
    cluster_id TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    settings   TEXT NOT NULL DEFAULT '',
    network    TEXT NOT NULL DEFAULT '',
    ingress    TEXT NOT NULL DEFAULT ''
);
-- The addresses from which the manager's hosts connect to the nodes of a cluster.
CREATE TABLE manager_addresses (
    cluster_id    TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    host          TEXT NOT NULL,
    local_address TEXT NOT NULL,
    seen_address  TEXT NOT NULL,
    unstable      TEXT NOT NULL,
    first_at      BIGINT NOT NULL,
    last_at       BIGINT NOT NULL,
    PRIMARY KEY (cluster_id, host, local_address, seen_address)
);
