-- Counts a cluster's servers, and sorts them by name, without reading their rows.
CREATE INDEX servers_members ON servers (cluster_id, missing_at, role, state, account_id, name, id);
