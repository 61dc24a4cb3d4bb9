-- The audit log. seq counts from 1 without gaps, in the order of commits. changes is JSON. Nothing refers to other tables,
-- because entries outlive their records. protectAuditLog adds the triggers, whose SQL differs between the databases.
CREATE TABLE audit_log (
    seq        BIGINT PRIMARY KEY,
    id         TEXT NOT NULL UNIQUE,
    at         BIGINT NOT NULL,
    person     TEXT NOT NULL,
    person_id  TEXT NOT NULL DEFAULT '',
    role       TEXT NOT NULL DEFAULT '',
    login      TEXT NOT NULL DEFAULT '',
    token      TEXT NOT NULL DEFAULT '',
    address    TEXT NOT NULL DEFAULT '',
    way        TEXT NOT NULL,
    program    TEXT NOT NULL DEFAULT '',
    request    TEXT NOT NULL DEFAULT '',
    action     TEXT NOT NULL,
    result     TEXT NOT NULL,
    kind       TEXT NOT NULL,
    object_id  TEXT NOT NULL,
    object     TEXT NOT NULL,
    cluster_id TEXT NOT NULL,
    cluster    TEXT NOT NULL,
    text       TEXT NOT NULL,
    mark       TEXT NOT NULL DEFAULT '',
    changes    TEXT NOT NULL
);

CREATE INDEX audit_log_cluster ON audit_log (cluster_id, seq);
CREATE INDEX audit_log_request ON audit_log (request);

-- What running requests have begun or changed, until an event or the end of the request moves it to audit_log. entry is JSON.
CREATE TABLE audit_pending (
    id      TEXT PRIMARY KEY,
    request TEXT NOT NULL,
    at      BIGINT NOT NULL,
    entry   TEXT NOT NULL
);
