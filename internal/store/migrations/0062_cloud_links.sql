-- The load balancer and the private network of Hetzner Cloud that a cluster uses: their names, and in cloud their IDs as JSON.
ALTER TABLE clusters ADD COLUMN load_balancer TEXT NOT NULL DEFAULT '';
ALTER TABLE clusters ADD COLUMN cloud_network TEXT NOT NULL DEFAULT '';
ALTER TABLE clusters ADD COLUMN cloud TEXT NOT NULL DEFAULT '';
-- The state of the load balancer, as JSON.
ALTER TABLE clusters ADD COLUMN balancer TEXT NOT NULL DEFAULT '';
ALTER TABLE clusters ADD COLUMN balancer_revision BIGINT NOT NULL DEFAULT 0;
