-- The pages of a layer count and list the servers that use it from this index alone.
CREATE INDEX servers_configs ON servers (cluster_id, role, config_id, id, name);
