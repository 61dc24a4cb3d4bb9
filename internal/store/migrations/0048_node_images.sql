-- The image that a node was last seen to run, and how it differs from the settings, as JSON. Empty: not seen, and no difference.
ALTER TABLE servers ADD COLUMN image TEXT NOT NULL DEFAULT '';
ALTER TABLE servers ADD COLUMN image_drift TEXT NOT NULL DEFAULT '';

-- Like runs, which the release before still compares, but the hash leaves out the installer image.
ALTER TABLE servers ADD COLUMN runs_without_image TEXT NOT NULL DEFAULT '';

-- Like servers_attention, which the release before still needs. The condition is needsAttentionSQL.
CREATE INDEX servers_attention_images ON servers (id)
    WHERE COALESCE(cluster_id, '') <> '' AND (state = 'unhealthy' OR differs > 0 OR image_drift <> '' OR waits <> '' OR cancelled OR missing_at <> 0);
