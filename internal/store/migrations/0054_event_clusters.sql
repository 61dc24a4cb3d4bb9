-- The cluster that an event happened in, which decides who sees it. A server's events stay with the cluster that it was in.
-- Empty: in none, or written by the release before.
ALTER TABLE events ADD COLUMN cluster_id TEXT NOT NULL DEFAULT '';
UPDATE events SET cluster_id = target_id WHERE subject = 'cluster';
UPDATE events SET cluster_id = COALESCE((SELECT cluster_id FROM operations WHERE id = target_id), '') WHERE subject = 'operation';
UPDATE events SET cluster_id = COALESCE((SELECT cluster_id FROM rules WHERE id = target_id), '') WHERE subject = 'rule';
-- A server's events count for its cluster from the end of its last operation in another one.
UPDATE events SET cluster_id = COALESCE((
    SELECT servers.cluster_id FROM servers WHERE servers.id = target_id AND NOT EXISTS (
        SELECT 1 FROM operations
        WHERE server_id = servers.id AND operations.cluster_id NOT IN ('', servers.cluster_id) AND operations.updated_at >= events.at)), '')
WHERE subject = 'server';
CREATE INDEX events_cluster ON events (cluster_id, at, id);
-- A request that is limited to some clusters sees what their servers use. These find that without reading every server.
CREATE INDEX servers_used_accounts ON servers (account_id, cluster_id) WHERE cluster_id IS NOT NULL;
CREATE INDEX servers_used_vswitches ON servers (vswitch_id, cluster_id) WHERE vswitch_id IS NOT NULL;
CREATE INDEX servers_used_configs ON servers (cluster_id, config_id) WHERE config_id IS NOT NULL;
CREATE INDEX servers_used_schematics ON servers (cluster_id, schematic_id) WHERE schematic_id IS NOT NULL;
