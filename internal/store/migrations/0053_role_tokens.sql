-- Tokens with limited rights. They are not in tokens, because the release before gives every token there full rights.
-- owner_id is the ID of a person, or 'admin'. roles is JSON.
CREATE TABLE role_tokens (
    id         TEXT PRIMARY KEY,
    name       TEXT NOT NULL UNIQUE,
    hash       TEXT NOT NULL UNIQUE,
    actor      TEXT NOT NULL,
    owner_id   TEXT NOT NULL,
    roles      TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    used_at    BIGINT NOT NULL,
    expires_at BIGINT NOT NULL
);
