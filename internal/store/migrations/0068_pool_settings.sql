-- What a node pool gives its members, and its roll. labels, taints and roll are JSON. They are not part of spec or
-- progress, because an older replica rewrites those without the keys that it does not know.
ALTER TABLE worker_groups ADD COLUMN config_id TEXT REFERENCES configs (id);
ALTER TABLE worker_groups ADD COLUMN schematic_id TEXT REFERENCES schematics (id);
ALTER TABLE worker_groups ADD COLUMN labels TEXT NOT NULL DEFAULT '';
ALTER TABLE worker_groups ADD COLUMN taints TEXT NOT NULL DEFAULT '';
ALTER TABLE worker_groups ADD COLUMN roll TEXT NOT NULL DEFAULT '';
-- Finds the pool of a node, for its labels and taints.
CREATE INDEX orders_provider ON orders (account_id, provider_id);
