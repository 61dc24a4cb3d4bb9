-- The net monthly price that a user has entered, such as '39.90 EUR'.
ALTER TABLE servers ADD COLUMN monthly_price TEXT NOT NULL DEFAULT '';
-- Groups the servers by price without reading their rows.
CREATE INDEX servers_prices ON servers (product, account_id, cluster_id, provider, location, monthly_price,
    (ipv4 <> ''), (ran_as <> ''), missing_at, ipv4, ran_as, id);

-- The cached prices and resources of a Cloud project. prices, resources and footprint are JSON.
CREATE TABLE bills (
    account_id TEXT PRIMARY KEY REFERENCES accounts (id) ON DELETE CASCADE,
    prices     TEXT NOT NULL,
    resources  TEXT NOT NULL,
    footprint  TEXT NOT NULL,
    read_at    BIGINT NOT NULL,
    tried_at   BIGINT NOT NULL,
    problem    TEXT NOT NULL
);
