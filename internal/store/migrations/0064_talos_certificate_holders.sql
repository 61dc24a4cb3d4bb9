-- Finds the Talos certificates that earlier releases issued to users without the permission to read secrets.
CREATE INDEX audit_log_talos_certificates ON audit_log (cluster_id)
    WHERE action = 'cluster.certificate' AND role NOT LIKE '% with secrets' AND text LIKE 'certificate for the Talos API%';
