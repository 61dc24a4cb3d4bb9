-- People who log in by their own name. roles is JSON.
CREATE TABLE people (
    id         TEXT PRIMARY KEY,
    name       TEXT NOT NULL UNIQUE,
    roles      TEXT NOT NULL,
    created_at BIGINT NOT NULL
);
