-- The clusters in which a loss of data, or of a control plane, needs a second person's yes.
CREATE TABLE approval_clusters (
    cluster_id TEXT PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE
);
-- The ID of the person who started, retried or answered the operation last. Empty: the manager, or the release before.
ALTER TABLE operations ADD COLUMN person_id TEXT NOT NULL DEFAULT '';
CREATE INDEX events_alone ON events (at) WHERE verb = 'operation.alone';
