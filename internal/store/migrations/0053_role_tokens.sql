-- Tokens with limited rights. They are not in tokens, because the release before gives every token there full rights.
-- owner_id is the ID of a person, or 'admin'. roles is JSON. login marks the tokens of logins on the command line.
CREATE TABLE role_tokens (
    id         TEXT PRIMARY KEY,
    name       TEXT NOT NULL UNIQUE,
    hash       TEXT NOT NULL UNIQUE,
    actor      TEXT NOT NULL,
    owner_id   TEXT NOT NULL,
    roles      TEXT NOT NULL,
    login      BOOLEAN NOT NULL DEFAULT FALSE,
    created_at BIGINT NOT NULL,
    used_at    BIGINT NOT NULL,
    expires_at BIGINT NOT NULL
);

-- Logins of the command line that a person has confirmed, until the command exchanges the code for a token.
CREATE TABLE command_logins (
    hash       TEXT PRIMARY KEY,
    person_id  TEXT NOT NULL,
    challenge  TEXT NOT NULL,
    computer   TEXT NOT NULL,
    expires_at BIGINT NOT NULL
);
