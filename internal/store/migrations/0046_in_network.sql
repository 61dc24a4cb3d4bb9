-- Whether a Cloud server is attached to a private network. The next sync fills it in.
ALTER TABLE servers ADD COLUMN in_network BOOLEAN NOT NULL DEFAULT FALSE;
