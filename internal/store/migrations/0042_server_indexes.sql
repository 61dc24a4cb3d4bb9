-- A server's row is mostly its facts, so reading thousands of rows is slow. These indexes hold all that lists and counts need.
-- The expression must stay equal to searchTextSQL.
CREATE INDEX servers_list ON servers (location, missing_at, state, cluster_id, account_id, role, id, name, uuid, uuid_override, uuid_bad,
    LOWER(name || ' ' || hostname || ' ' || ipv4 || ' ' || ipv6 || ' ' || private_ip || ' ' || product || ' ' || location || ' ' || provider_id));

-- The first columns are the key of a NodeGroup, in order, so that grouping needs no sort.
CREATE INDEX servers_groups ON servers (cluster_id, role, state, location, vswitch_id, talos_version, kubernetes_version, draft,
    missing_at, id, name, hostname, state_of, state_since);

CREATE INDEX servers_exceptional ON servers (id) WHERE state = 'unhealthy' OR state_why <> '' OR missing_at <> 0;
CREATE INDEX servers_drafts ON servers (cluster_id) WHERE draft;
