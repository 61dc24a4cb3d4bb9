-- What an operation was asked to do and how it ended, and the age of a cluster's state. options, audit and unreachable are JSON.
ALTER TABLE audit_log ADD COLUMN operation TEXT NOT NULL DEFAULT '';
ALTER TABLE audit_log ADD COLUMN outcome TEXT NOT NULL DEFAULT '';
ALTER TABLE audit_log ADD COLUMN options TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN audit TEXT NOT NULL DEFAULT '';
ALTER TABLE operations ADD COLUMN unreachable TEXT NOT NULL DEFAULT '';
ALTER TABLE operation_steps ADD COLUMN not_needed BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE clusters ADD COLUMN checked_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE clusters ADD COLUMN stale_at BIGINT NOT NULL DEFAULT 0;
