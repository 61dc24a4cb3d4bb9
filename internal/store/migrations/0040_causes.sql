-- The facts of a fault as JSON, such as how full a disk is. Empty: only its text is known.
ALTER TABLE troubles ADD COLUMN detail TEXT NOT NULL DEFAULT '';

-- The kind of an account's problem, and when it began. Both are meaningless while problem is empty.
ALTER TABLE accounts ADD COLUMN problem_kind TEXT NOT NULL DEFAULT '';
ALTER TABLE accounts ADD COLUMN problem_since BIGINT NOT NULL DEFAULT 0;

-- Every page asks for these few servers. The condition is needsAttentionSQL.
CREATE INDEX servers_attention ON servers (id)
    WHERE COALESCE(cluster_id, '') <> '' AND (state = 'unhealthy' OR differs > 0 OR waits <> '' OR cancelled OR missing_at <> 0);
