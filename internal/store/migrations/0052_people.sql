-- People who log in by their own name. roles is JSON. login_at is 0 until the first login.
CREATE TABLE people (
    id         TEXT PRIMARY KEY,
    name       TEXT NOT NULL UNIQUE,
    roles      TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    login_at   BIGINT NOT NULL
);

-- What a person logs in with here. People of a sign-on provider have no row. factor is sealed; recovery_codes is JSON.
CREATE TABLE credentials (
    person_id      TEXT PRIMARY KEY REFERENCES people (id) ON DELETE CASCADE,
    password_hash  TEXT NOT NULL,
    factor         BYTEA NOT NULL,
    factor_step    BIGINT NOT NULL,
    recovery_codes TEXT NOT NULL,
    invitation     TEXT NOT NULL,
    invited_until  BIGINT NOT NULL
);

-- Sessions of people, by the sha256 of their cookies. No column has the name of one in people: each request joins the two.
CREATE TABLE sessions (
    hash       TEXT PRIMARY KEY,
    person_id  TEXT NOT NULL REFERENCES people (id) ON DELETE CASCADE,
    login      TEXT NOT NULL,
    address    TEXT NOT NULL,
    browser    TEXT NOT NULL,
    started_at BIGINT NOT NULL,
    seen_at    BIGINT NOT NULL
);
CREATE INDEX sessions_by_person ON sessions (person_id);

-- Wrong guesses at a login, for all replicas. A source has all its guesses back at full_at.
CREATE TABLE guesses (
    source  TEXT PRIMARY KEY,
    full_at BIGINT NOT NULL
);
