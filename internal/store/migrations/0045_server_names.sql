-- People name a server by its node, an address or the end of its ID, too. The expressions must stay equal to those in server_refs.go.
CREATE INDEX servers_lower_name ON servers (LOWER(name));
CREATE INDEX servers_node_name ON servers (LOWER(hostname));
CREATE INDEX servers_ipv4 ON servers (ipv4);
CREATE INDEX servers_ipv6 ON servers (ipv6);
CREATE INDEX servers_private_address ON servers (private_ip);
CREATE INDEX servers_short_id ON servers (SUBSTR(id, 15));
