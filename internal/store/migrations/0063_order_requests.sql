-- Order requests that came with an Idempotency-Key. Like orders, they are kept for good. order_ids and monthly are JSON.
CREATE TABLE order_requests (
    id           TEXT PRIMARY KEY,
    body_hash    TEXT NOT NULL,
    cluster_id   TEXT NOT NULL,
    order_ids    TEXT NOT NULL,
    monthly      TEXT NOT NULL,
    operation_id TEXT NOT NULL
);
