-- The claims and workloads that the confirmed plan of an operation named, as JSON.
ALTER TABLE operations ADD COLUMN losses TEXT NOT NULL DEFAULT '';
