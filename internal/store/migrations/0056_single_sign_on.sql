-- Accounts at the provider of single sign-on. A row outlives its person, so that who was removed here cannot come back by logging in.
-- member_of and claims are JSON. refresh_token is sealed.
CREATE TABLE identities (
    id            TEXT PRIMARY KEY,
    issuer        TEXT NOT NULL,
    subject       TEXT NOT NULL,
    person_id     TEXT UNIQUE REFERENCES people (id) ON DELETE SET NULL,
    name          TEXT NOT NULL UNIQUE,
    member_of     TEXT NOT NULL,
    claims        TEXT NOT NULL,
    refresh_token BYTEA,
    confirmed_at  BIGINT NOT NULL,
    confirm_by    BIGINT NOT NULL,
    asked_at      BIGINT NOT NULL,
    problem       TEXT NOT NULL,
    UNIQUE (issuer, subject)
);

-- The roles that administrators gave to the provider's groups. roles is JSON.
CREATE TABLE role_groups (
    name  TEXT PRIMARY KEY,
    roles TEXT NOT NULL
);

-- Copies from the two tables above, so that a request reads only the person.
ALTER TABLE people ADD COLUMN group_roles TEXT NOT NULL DEFAULT '[]';
ALTER TABLE people ADD COLUMN confirm_by BIGINT NOT NULL DEFAULT 0;
