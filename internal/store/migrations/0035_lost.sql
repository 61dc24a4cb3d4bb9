-- When a node was given up as lost, and what it was then; 0: it was not, or it has been installed again.
ALTER TABLE servers ADD COLUMN lost_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE servers ADD COLUMN lost_cluster_id TEXT NOT NULL DEFAULT '';
ALTER TABLE servers ADD COLUMN lost_role TEXT NOT NULL DEFAULT '';
ALTER TABLE servers ADD COLUMN lost_hostname TEXT NOT NULL DEFAULT '';

-- Earlier releases kept only a text on servers that left as lost. Their last operation tells the cluster, and its log the role: only
-- control planes log at the step for etcd. Without that operation the server counts as a control plane, which is the safe side.
UPDATE servers SET lost_at = state_since, lost_hostname = name, lost_role = 'controlplane',
    lost_cluster_id = COALESCE((
        SELECT cluster_id FROM operations WHERE server_id = servers.id AND kind IN ('server.leave', 'server.replace')
        ORDER BY created_at DESC LIMIT 1), '')
WHERE state = 'known' AND state_of = 'known' AND state_why LIKE 'It was lost as a node%';
UPDATE servers SET lost_role = 'worker'
WHERE lost_cluster_id <> '' AND NOT EXISTS (
    SELECT 1 FROM operations JOIN operation_log ON operation_log.operation_id = operations.id
    WHERE operations.server_id = servers.id AND operations.cluster_id = servers.lost_cluster_id AND operation_log.step = 'take it out of etcd');

-- A control plane that has been down since before etcd of its cluster was recovered was given up by that recovery.
UPDATE servers SET lost_at = state_since, lost_cluster_id = cluster_id, lost_role = role,
    lost_hostname = CASE WHEN hostname = '' THEN name ELSE hostname END
WHERE role = 'controlplane' AND state = 'unhealthy' AND state_of = 'unhealthy' AND EXISTS (
    SELECT 1 FROM operations
    WHERE operations.cluster_id = servers.cluster_id AND kind = 'cluster.recover' AND operations.state = 'succeeded' AND finished_at > servers.state_since);
