-- Which replica does a background job.
CREATE TABLE leases (
    name       TEXT PRIMARY KEY,
    holder     TEXT NOT NULL,
    expires_at BIGINT NOT NULL
);

-- The latest sample of each node, in cores, bytes and bytes per second. NULL is unknown.
CREATE TABLE node_usage (
    server_id  TEXT PRIMARY KEY REFERENCES servers (id) ON DELETE CASCADE,
    cluster_id TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    sampled_at BIGINT NOT NULL,
    pods       INTEGER,
    cpu_used DOUBLE PRECISION, cpu_requested DOUBLE PRECISION, cpu_capacity DOUBLE PRECISION,
    memory_used DOUBLE PRECISION, memory_requested DOUBLE PRECISION, memory_capacity DOUBLE PRECISION,
    disk_used DOUBLE PRECISION, disk_requested DOUBLE PRECISION, disk_capacity DOUBLE PRECISION,
    ephemeral_used DOUBLE PRECISION, ephemeral_capacity DOUBLE PRECISION,
    received DOUBLE PRECISION, sent DOUBLE PRECISION
);

CREATE TABLE cluster_usage (
    cluster_id TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    sampled_at BIGINT NOT NULL,
    unsampled  INTEGER NOT NULL,
    pods       INTEGER,
    cpu_used DOUBLE PRECISION, cpu_requested DOUBLE PRECISION, cpu_capacity DOUBLE PRECISION,
    memory_used DOUBLE PRECISION, memory_requested DOUBLE PRECISION, memory_capacity DOUBLE PRECISION,
    disk_used DOUBLE PRECISION, disk_requested DOUBLE PRECISION, disk_capacity DOUBLE PRECISION,
    ephemeral_used DOUBLE PRECISION, ephemeral_capacity DOUBLE PRECISION,
    received DOUBLE PRECISION, sent DOUBLE PRECISION
);

-- Means of the samples of a node or cluster. The key starts with the time, so that a round writes adjacent pages
-- instead of one page per node.
CREATE TABLE usage_history (
    span       TEXT NOT NULL,
    start      BIGINT NOT NULL,
    subject_id TEXT NOT NULL,
    cluster_id TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    samples    INTEGER NOT NULL,
    cpu_used DOUBLE PRECISION, cpu_requested DOUBLE PRECISION, cpu_capacity DOUBLE PRECISION,
    memory_used DOUBLE PRECISION, memory_requested DOUBLE PRECISION, memory_capacity DOUBLE PRECISION,
    disk_used DOUBLE PRECISION, disk_requested DOUBLE PRECISION, disk_capacity DOUBLE PRECISION,
    ephemeral_used DOUBLE PRECISION, ephemeral_capacity DOUBLE PRECISION,
    received DOUBLE PRECISION, sent DOUBLE PRECISION,
    PRIMARY KEY (span, start, subject_id)
);

CREATE TABLE node_boots (
    server_id  TEXT NOT NULL REFERENCES servers (id) ON DELETE CASCADE,
    cluster_id TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    booted_at  BIGINT NOT NULL,
    PRIMARY KEY (server_id, booted_at)
);
