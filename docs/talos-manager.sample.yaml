# Settings of Talos Manager: talos-manager serve --config talos-manager.yaml
#
# Each can be set here, by the environment variable named beside it, or by the flag of the same name; a flag wins over
# the environment, the environment over this file. An unusable setting is an error at start that names it.

# Address to listen on; PORT sets only the port.
# Environment: LISTEN.
#listen: :8080

# Public URL of the manager, like https://talos-manager.example.com; https:// is the default. Empty: machine configs are pushed to servers.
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

# Directory URL of the ACME CA.
# Environment: ACME_URL.
#acme-url: https://acme-v02.api.letsencrypt.org/directory

# Key ID for a CA that requires external account binding (EAB).
# Environment: ACME_EAB_KEY_ID.
#acme-eab-key-id: ""

# Base64 HMAC key for acme-eab-key-id, as provided by the CA.
# Environment: ACME_EAB_HMAC_KEY. Secret: better there than here.
#acme-eab-hmac-key: ""

# Addresses or CIDRs of proxies whose X-Forwarded-For is trusted, comma-separated.
# Environment: TRUSTED_PROXIES.
#trusted-proxies: ""

# Listen address of the KMS that unlocks encrypted disks, like :4050; empty: disabled.
# Environment: KMS_LISTEN.
#kms-listen: ""

# How long to keep unlocking encrypted disks while the database is unreachable.
# Environment: KMS_OFFLINE.
#kms-offline: 24h

# Address that receives node logs over TCP and UDP, like :5044; empty: disabled.
# Environment: NODE_LOGS_LISTEN.
#node-logs-listen: ""

# Additional addresses or CIDRs that may send logs, comma-separated, like 10.0.0.0/8; empty: only known servers.
# Environment: NODE_LOGS_FROM.
#node-logs-from: ""

# Size limit for node logs in data-dir/logs; when full, the oldest logs of the node that uses the most are deleted.
# Environment: NODE_LOGS_SIZE.
#node-logs-size: 5GB

# How long to keep node logs.
# Environment: NODE_LOGS_KEEP.
#node-logs-keep: 336h

# Where to forward node logs: http://LOKI:3100, tcp://HOST:PORT (Talos format), syslog+tcp://HOST:601 or syslog+udp://HOST:514; empty: disabled.
# Environment: NODE_LOGS_FORWARD. Secret: better there than here.
#node-logs-forward: ""

# Address of the registry cache for nodes, like :5000; empty: disabled.
# Environment: MIRROR_LISTEN.
#mirror-listen: ""

# Registries to cache, comma-separated; use NAME=URL to override a registry's URL.
# Environment: MIRROR_REGISTRIES.
#mirror-registries: docker.io,ghcr.io,gcr.io,quay.io,registry.k8s.io,factory.talos.dev

# File with registry credentials, like the config.json from docker login; empty: none.
# Environment: MIRROR_LOGINS.
#mirror-logins: ""

# Additional addresses or CIDRs that may pull images, comma-separated, like 10.0.0.0/8; empty: only known nodes.
# Environment: MIRROR_FROM.
#mirror-from: ""

# Size limit of the registry cache in data-dir/mirror; the least recently used images are evicted.
# Environment: MIRROR_SIZE.
#mirror-size: 20GB

# SMTP server for email alerts: smtp://USER:PASSWORD@HOST:587, or smtps://…:465; empty: disabled.
# Environment: MAIL_SERVER. Secret: better there than here.
#mail-server: ""

# Sender address for email alerts, like talos-manager@example.com.
# Environment: MAIL_FROM.
#mail-from: ""

# Directory for the SQLite database, encryption key, password, node logs and caches.
# Environment: DATA_DIR.
#data-dir: talos-manager-data

# Postgres URL: postgres://USER:PASSWORD@HOST:5432/DATABASE; empty: SQLite.
# Environment: DATABASE_URL. Secret: better there than here.
#database-url: ""

# Database type, sqlite or postgresql; empty: postgresql if database-url is set.
# Environment: DB_ADAPTER.
#db-adapter: ""

# Encryption key for secrets in the database: 32 bytes in hex or base64; required with Postgres; empty: a file in data-dir, created on first start.
# Environment: SEAL_KEY. Secret: better there than here.
#seal-key: ""

# File with the encryption key, instead of seal.key in data-dir; reloaded when it changes.
# Environment: SEAL_KEY_FILE.
#seal-key-file: ""

# Command that prints the encryption key, like 'vault read -field=key secret/talos-manager'.
# Environment: SEAL_KEY_COMMAND.
#seal-key-command: ""

# Directory for daily database backups; empty: no backups.
# Environment: BACKUP_DIR.
#backup-dir: ""

# How many daily backups to keep.
# Environment: BACKUP_KEEP.
#backup-keep: 14

# Age (age1…) or SSH public key to encrypt backups to; empty: only the secrets in them are encrypted.
# Environment: BACKUP_RECIPIENT.
#backup-recipient: ""

# Private SSH key (PEM) for rescue systems; empty: an Ed25519 key is generated on first start.
# Environment: SSH_PRIVATE_KEY. Secret: better there than here.
#ssh-private-key: ""

# Password for the console and the API; empty: generated in data-dir on first start.
# Environment: BASIC_AUTH_PASSWORD. Secret: better there than here.
#password: ""

# Exact issuer URL of your OpenID Connect provider, for single sign-on (SSO); requires host. Empty: disabled.
# Environment: OIDC_ISSUER.
#oidc-issuer: ""

# OIDC client ID; the redirect URI is HOST/login/oidc/callback.
# Environment: OIDC_CLIENT_ID.
#oidc-client-id: ""

# OIDC client secret; empty: a public client.
# Environment: OIDC_CLIENT_SECRET. Secret: better there than here.
#oidc-client-secret: ""

# Claim that lists a user's groups.
# Environment: OIDC_GROUPS_CLAIM.
#oidc-groups-claim: groups

# Scopes to request, comma-separated; empty: openid, profile and email, plus offline_access and groups if supported.
# Environment: OIDC_SCOPES.
#oidc-scopes: ""

# When logins send prompt=consent, which some providers need for a refresh token: auto, always or never.
# Environment: OIDC_CONSENT.
#oidc-consent: auto

# Allow only users with a verified email address in this domain; for Google, only users of this Workspace.
# Environment: OIDC_DOMAIN.
#oidc-domain: ""

# API token of a Cloud project, to add an account at startup.
# Environment: HETZNER_CLOUD_API_TOKEN. Secret: better there than here.
#hetzner-cloud-api-token: ""

# Robot webservice user, to add an account at startup.
# Environment: HETZNER_WEBSERVICE_USER.
#hetzner-webservice-user: ""

# Password of the Robot webservice user.
# Environment: HETZNER_WEBSERVICE_PASSWORD. Secret: better there than here.
#hetzner-webservice-password: ""

# Image for amd64 servers, instead of the one from the Image Factory.
# Environment: TALOS_AMD64_IMAGE_URL.
#talos-amd64-image-url: ""

# Image for arm64 servers, instead of the one from the Image Factory.
# Environment: TALOS_ARM64_IMAGE_URL.
#talos-arm64-image-url: ""

# Serve images from the manager, which downloads each once: yes or no. Servers must be able to reach host.
# Environment: IMAGE_VIA_MANAGER.
#image-via-manager: no

# Size limit for images in data-dir/images; the least recently used are evicted.
# Environment: IMAGE_CACHE_SIZE.
#image-cache-size: 5GB

# Base URL of the Robot webservice.
# Environment: ROBOT_URL.
#robot-url: https://robot-ws.your-server.de

# Base URL of the Cloud API.
# Environment: HCLOUD_ENDPOINT.
#cloud-url: https://api.hetzner.cloud/v1

# Base URL of the Talos Image Factory.
# Environment: FACTORY_URL.
#factory-url: https://factory.talos.dev

# Helm chart repository that replaces those of the built-in add-ons.
# Environment: CHART_MIRROR.
#chart-mirror: ""

# How often to sync servers from the accounts.
# Environment: SYNC_EVERY.
#sync-every: 10m

# How often to check the nodes.
# Environment: LOOK_EVERY.
#look-every: 30s

# How long a node may take to answer a query, from 3s to 30s; the other timeouts of calls to nodes grow in proportion.
# Environment: NODE_TIMEOUT.
#node-timeout: 3s

# How often to sample node usage, from 5s to 5m; 0 disables usage and pod lists.
# Environment: SAMPLE_EVERY.
#sample-every: 1m

# SSH port of the rescue system; change it only for a simulator.
# Environment: RESCUE_SSH_PORT.
#rescue-ssh-port: 22

# Divisor for wait times; timeouts stay at least 30s. Change it only for a simulator with a faster clock.
# Environment: PACE.
#pace: 1

# How long to keep events and finished operations with their logs; each server's last operation is always kept.
# Environment: HISTORY_KEEP.
#history-keep: 8760h

# Maximum number of events, and of operations, to keep.
# Environment: HISTORY_MOST.
#history-most: 100000

# URL that receives each audit log entry as JSON, like https://USER:PASSWORD@HOST/PATH; empty: none.
# Environment: AUDIT_WEBHOOK. Secret: better there than here.
#audit-webhook: ""

# Syslog server that receives each audit log entry: syslog+tls://HOST:6514 or syslog+tcp://HOST:601; empty: none.
# Environment: AUDIT_SYSLOG.
#audit-syslog: ""

# How long to keep serving after a shutdown signal while /readyz fails, so that a load balancer can stop sending requests.
# Environment: DRAIN.
#drain: 0s

# Log format: text or json.
# Environment: LOG_FORMAT.
#log-format: text

# Log level: debug, info, warn or error.
# Environment: LOG_LEVEL.
#log-level: info
