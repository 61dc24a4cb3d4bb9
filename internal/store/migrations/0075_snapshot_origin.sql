-- When an uploaded snapshot was taken (0: unknown), and the names of its etcd members as JSON.
ALTER TABLE etcd_snapshots ADD COLUMN taken_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE etcd_snapshots ADD COLUMN members TEXT NOT NULL DEFAULT '';
