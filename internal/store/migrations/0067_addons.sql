-- The Helm charts of a cluster. objects and defaults are JSON. With the archive, applying needs no chart repository.
CREATE TABLE addons (
    cluster_id   TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    name         TEXT NOT NULL,
    repository   TEXT NOT NULL,
    chart        TEXT NOT NULL,
    version      TEXT NOT NULL,
    namespace    TEXT NOT NULL,
    digest       TEXT NOT NULL,
    user_values  BYTEA NOT NULL,
    account_id   TEXT NOT NULL,
    token        BYTEA NOT NULL,
    second_token BOOLEAN NOT NULL,
    state        TEXT NOT NULL,
    error        TEXT NOT NULL,
    location     TEXT NOT NULL,
    objects      TEXT NOT NULL,
    defaults     TEXT NOT NULL,
    applied_at   BIGINT NOT NULL,
    revision     BIGINT NOT NULL,
    archive      BYTEA,
    PRIMARY KEY (cluster_id, name)
);
