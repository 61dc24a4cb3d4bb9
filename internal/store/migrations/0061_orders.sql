-- Numbers of like Cloud workers that the manager keeps. spec and progress are JSON.
CREATE TABLE worker_groups (
    id         TEXT PRIMARY KEY,
    cluster_id TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    account_id TEXT NOT NULL,
    name       TEXT NOT NULL,
    spec       TEXT NOT NULL,
    progress   TEXT NOT NULL,
    revision   BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    UNIQUE (cluster_id, name)
);
-- The Cloud servers that the manager creates. An order outlives its cluster, its group, its account and the record of its server,
-- because the server may still cost money. spec and progress are JSON.
CREATE TABLE orders (
    id          TEXT PRIMARY KEY,
    cluster_id  TEXT NOT NULL,
    account_id  TEXT NOT NULL,
    group_id    TEXT NOT NULL,
    actor       TEXT NOT NULL,
    spec        TEXT NOT NULL,
    created_at  BIGINT NOT NULL,
    state       TEXT NOT NULL,
    name        TEXT NOT NULL,
    provider_id TEXT NOT NULL,
    server_id   TEXT NOT NULL,
    progress    TEXT NOT NULL
);
CREATE UNIQUE INDEX orders_open_name ON orders (account_id, name) WHERE state NOT IN ('gone', 'dropped');
CREATE INDEX orders_cluster ON orders (cluster_id);
