# Settings of Talos Manager: talos-manager serve --config talos-manager.yaml
#
# Each can be set here, by the environment variable named beside it, or by the flag of the same name; a flag wins over
# the environment, the environment over this file. An unusable setting is an error at start that names it.

# Address to listen on; PORT sets only the port.
# Environment: LISTEN.
#listen: :8080

# Public address of the manager, like https://talos-manager.example.com; https:// is the default. Empty: the manager sends servers their machine configs.
# Environment: HOST.
#host: ""

# File with the certificate chain, to serve TLS without a proxy.
# Environment: TLS_CERT.
#tls-cert: ""

# File with the private key for tls-cert.
# Environment: TLS_KEY.
#tls-key: ""

# Contact address for Let's Encrypt; if set, the manager obtains the certificate for host itself and must be reachable on port 443.
# Environment: ACME_EMAIL.
#acme-email: ""

# Directory URL of another ACME certificate authority.
# Environment: ACME_URL.
#acme-url: https://acme-v02.api.letsencrypt.org/directory

# Key ID of your account at a certificate authority that requires an external account binding.
# Environment: ACME_EAB_KEY_ID.
#acme-eab-key-id: ""

# HMAC key for acme-eab-key-id, in base64 as the certificate authority shows it.
# Environment: ACME_EAB_HMAC_KEY. Secret: better there than here.
#acme-eab-hmac-key: ""

# Addresses or networks of your own proxies, comma-separated: their X-Forwarded-For is trusted.
# Environment: TRUSTED_PROXIES.
#trusted-proxies: ""

# Address of the KMS that unlocks encrypted disks of servers, like :4050; empty: disabled.
# Environment: KMS_LISTEN.
#kms-listen: ""

# How long to keep unlocking encrypted disks while the database is unreachable.
# Environment: KMS_OFFLINE.
#kms-offline: 24h

# Address that receives node logs over TCP and UDP, like :5044; empty: disabled.
# Environment: NODE_LOGS_LISTEN.
#node-logs-listen: ""

# Further addresses or networks that may send logs, comma-separated, like 10.0.0.0/8; empty: only known servers.
# Environment: NODE_LOGS_FROM.
#node-logs-from: ""

# Space for node logs in data-dir/logs; when it is full, the node that uses the most loses its oldest logs.
# Environment: NODE_LOGS_SIZE.
#node-logs-size: 5GB

# How long to keep the logs of nodes.
# Environment: NODE_LOGS_KEEP.
#node-logs-keep: 336h

# Where to forward node logs: http://LOKI:3100, tcp://HOST:PORT (as Talos sends them), syslog+tcp://HOST:601 or syslog+udp://HOST:514; empty: nowhere.
# Environment: NODE_LOGS_FORWARD. Secret: better there than here.
#node-logs-forward: ""

# Address of the registry cache for nodes, like :5000; empty: disabled.
# Environment: MIRROR_LISTEN.
#mirror-listen: ""

# Registries to cache, comma-separated; write NAME=URL for a registry at another address.
# Environment: MIRROR_REGISTRIES.
#mirror-registries: docker.io,ghcr.io,gcr.io,quay.io,registry.k8s.io,factory.talos.dev

# File with registry logins, like the config.json that docker login writes; empty: none.
# Environment: MIRROR_LOGINS.
#mirror-logins: ""

# Further addresses or networks that may pull images, comma-separated, like 10.0.0.0/8; empty: only known nodes.
# Environment: MIRROR_FROM.
#mirror-from: ""

# Space for container images in data-dir/mirror; when it is full, the least recently used are deleted.
# Environment: MIRROR_SIZE.
#mirror-size: 20GB

# SMTP server for e-mail alerts: smtp://USER:PASSWORD@HOST:587, or smtps://…:465; empty: no e-mail is sent.
# Environment: MAIL_SERVER. Secret: better there than here.
#mail-server: ""

# Sender address of e-mail alerts, like talos-manager@example.com.
# Environment: MAIL_FROM.
#mail-from: ""

# Folder for the SQLite database, the encryption key, the password, node logs and caches.
# Environment: DATA_DIR.
#data-dir: talos-manager-data

# Address of Postgres: postgres://USER:PASSWORD@HOST:5432/DATABASE; empty: SQLite.
# Environment: DATABASE_URL. Secret: better there than here.
#database-url: ""

# Kind of database, sqlite or postgresql; empty: postgresql if database-url is set.
# Environment: DB_ADAPTER.
#db-adapter: ""

# Encryption key for the secrets in the database: 32 bytes in hex or base64; needed with Postgres; empty: a file in data-dir, created at the first start.
# Environment: SEAL_KEY. Secret: better there than here.
#seal-key: ""

# File with the encryption key, instead of seal.key in data-dir; it is read again when it changes.
# Environment: SEAL_KEY_FILE.
#seal-key-file: ""

# Command that prints the encryption key, like 'vault read -field=key secret/talos-manager'.
# Environment: SEAL_KEY_COMMAND.
#seal-key-command: ""

# Folder for daily backups of the database; empty: no backups.
# Environment: BACKUP_DIR.
#backup-dir: ""

# How many daily backups to keep.
# Environment: BACKUP_KEEP.
#backup-keep: 14

# Age (age1…) or SSH public key to encrypt backups to; empty: only the secrets in them are encrypted.
# Environment: BACKUP_RECIPIENT.
#backup-recipient: ""

# Private SSH key (PEM) for rescue systems; empty: an Ed25519 key is created at the first start.
# Environment: SSH_PRIVATE_KEY. Secret: better there than here.
#ssh-private-key: ""

# Password of the web page and the API; empty: one is created in data-dir at the first start.
# Environment: BASIC_AUTH_PASSWORD. Secret: better there than here.
#password: ""

# Issuer of your OpenID Connect provider, exactly as it calls itself; needs host. Empty: no single sign-on.
# Environment: OIDC_ISSUER.
#oidc-issuer: ""

# Client ID of the manager at that provider; the redirect address is HOST/login/oidc/callback.
# Environment: OIDC_CLIENT_ID.
#oidc-client-id: ""

# Secret of that client; empty: a public client.
# Environment: OIDC_CLIENT_SECRET. Secret: better there than here.
#oidc-client-secret: ""

# Claim that has a person's groups.
# Environment: OIDC_GROUPS_CLAIM.
#oidc-groups-claim: groups

# Scopes to ask for, comma-separated; empty: openid, profile and email, and offline_access and groups if the provider offers them.
# Environment: OIDC_SCOPES.
#oidc-scopes: ""

# When logins send prompt=consent, which some providers need for a refresh token: auto, always or never.
# Environment: OIDC_CONSENT.
#oidc-consent: auto

# Only people with a verified e-mail address of this domain may log in; for Google, only people of this Workspace.
# Environment: OIDC_DOMAIN.
#oidc-domain: ""

# Token of a Cloud project, to add an account at the start.
# Environment: HETZNER_CLOUD_API_TOKEN. Secret: better there than here.
#hetzner-cloud-api-token: ""

# User of the Robot webservice, to add an account at the start.
# Environment: HETZNER_WEBSERVICE_USER.
#hetzner-webservice-user: ""

# Password of the Robot webservice user.
# Environment: HETZNER_WEBSERVICE_PASSWORD. Secret: better there than here.
#hetzner-webservice-password: ""

# Image for amd64 servers, instead of the one from the image factory.
# Environment: TALOS_AMD64_IMAGE_URL.
#talos-amd64-image-url: ""

# Image for arm64 servers, instead of the one from the image factory.
# Environment: TALOS_ARM64_IMAGE_URL.
#talos-arm64-image-url: ""

# Whether servers get images from the manager, which downloads each once: yes or no. Needs a host that servers reach.
# Environment: IMAGE_VIA_MANAGER.
#image-via-manager: no

# Space for images in data-dir/images; when it is full, the least recently used are deleted.
# Environment: IMAGE_CACHE_SIZE.
#image-cache-size: 5GB

# Base address of the Robot webservice.
# Environment: ROBOT_URL.
#robot-url: https://robot-ws.your-server.de

# Base address of the Cloud API.
# Environment: HCLOUD_ENDPOINT.
#cloud-url: https://api.hetzner.cloud/v1

# Base address of the Talos image factory.
# Environment: FACTORY_URL.
#factory-url: https://factory.talos.dev

# How often to read the servers of the accounts.
# Environment: SYNC_EVERY.
#sync-every: 10m

# How often to check the nodes.
# Environment: LOOK_EVERY.
#look-every: 30s

# Port of SSH in the rescue system; only a simulator needs another one.
# Environment: RESCUE_SSH_PORT.
#rescue-ssh-port: 22

# Divides waiting times, but leaves timeouts at least 30s; only a simulator with a faster clock needs more than 1.
# Environment: PACE.
#pace: 1

# How long to keep events and finished operations with their logs; each server's last operation is always kept.
# Environment: HISTORY_KEEP.
#history-keep: 8760h

# How many events and how many operations to keep at most.
# Environment: HISTORY_MOST.
#history-most: 100000

# Address that gets each entry of the audit log as JSON, like https://USER:PASSWORD@HOST/PATH; empty: none.
# Environment: AUDIT_WEBHOOK. Secret: better there than here.
#audit-webhook: ""

# Syslog server that gets each entry of the audit log: syslog+tls://HOST:6514 or syslog+tcp://HOST:601; empty: none.
# Environment: AUDIT_SYSLOG.
#audit-syslog: ""

# How long to keep serving after a shutdown signal while /readyz fails, so that a load balancer can stop sending requests.
# Environment: DRAIN.
#drain: 0s

# Log format: text or json.
# Environment: LOG_FORMAT.
#log-format: text

# How much to log: debug, info, warn or error.
# Environment: LOG_LEVEL.
#log-level: info
