-- When a person last retried an operation or answered its question. 0: never, or in an earlier release.
ALTER TABLE operations ADD COLUMN resumed_at BIGINT NOT NULL DEFAULT 0;
