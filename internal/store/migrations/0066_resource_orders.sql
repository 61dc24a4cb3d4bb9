-- The networks and API load balancers that the manager creates. After their cluster is deleted, labels at the provider
-- identify them. agreed is JSON.
CREATE TABLE resource_orders (
    cluster_id  TEXT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    kind        TEXT NOT NULL,
    account_id  TEXT NOT NULL,
    name        TEXT NOT NULL,
    location    TEXT NOT NULL,
    zone        TEXT NOT NULL,
    agreed      TEXT NOT NULL,
    sent_at     BIGINT NOT NULL,
    provider_id TEXT NOT NULL,
    PRIMARY KEY (cluster_id, kind)
);
