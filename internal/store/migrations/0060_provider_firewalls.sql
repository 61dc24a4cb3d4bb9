-- The servers whose firewall at the provider the manager has changed. A row outlives its cluster, until the change is undone.
CREATE TABLE provider_firewalls (
    server_id  TEXT PRIMARY KEY REFERENCES servers (id) ON DELETE CASCADE,
    cluster_id TEXT NOT NULL,
    revision   BIGINT NOT NULL,
    original   TEXT NOT NULL,
    hash       TEXT NOT NULL,
    unfinished TEXT NOT NULL,
    other_firewalls TEXT NOT NULL,
    checked_at BIGINT NOT NULL
);
