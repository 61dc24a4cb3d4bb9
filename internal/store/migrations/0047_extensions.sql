-- Own extensions. A row without a digest is still being written, or is being deleted. services, required_configs and sizes are JSON.
CREATE TABLE extensions (
    id               TEXT PRIMARY KEY,
    digest           TEXT UNIQUE,
    name             TEXT NOT NULL,
    version          TEXT NOT NULL,
    author           TEXT NOT NULL,
    description      TEXT NOT NULL,
    talos_versions   TEXT NOT NULL,
    min_talos        TEXT NOT NULL,
    min_talos_reason TEXT NOT NULL,
    services         TEXT NOT NULL,
    required_configs TEXT NOT NULL,
    sizes            TEXT NOT NULL,
    created_at       BIGINT NOT NULL,
    uploaded_at      BIGINT NOT NULL,
    used_at          BIGINT NOT NULL
);

-- Their squashfs images, sealed: people put keys into extensions.
CREATE TABLE extension_pieces (
    extension_id TEXT NOT NULL REFERENCES extensions (id) ON DELETE CASCADE,
    architecture TEXT NOT NULL,
    piece        BIGINT NOT NULL,
    data         BYTEA NOT NULL,
    PRIMARY KEY (extension_id, architecture, piece)
);

-- What clusters and servers should run. owner_id is the server, or else the cluster. A server's use counts only while the server
-- is in cluster_id, because earlier releases move servers without deleting it.
CREATE TABLE extension_uses (
    owner_id     TEXT NOT NULL,
    name         TEXT NOT NULL,
    extension_id TEXT NOT NULL REFERENCES extensions (id),
    cluster_id   TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    server_id    TEXT REFERENCES servers (id) ON DELETE CASCADE,
    PRIMARY KEY (owner_id, name)
);
