# The image that you have built and pushed: REPOSITORY:TAG
image: ""
imagePullSecrets: []

# Public address of the manager, for servers and users. Nodes must reach it while their cluster is down, so run the manager in another
# cluster.
host: ""

# SQLite allows one replica. More need Postgres: set DATABASE_URL and SEAL_KEY in the secret.
replicas: 1

# Name of a secret whose keys become environment variables: BASIC_AUTH_PASSWORD, SEAL_KEY, DATABASE_URL, …
secret: ""
# More settings, as environment variables: {TRUSTED_PROXIES: 10.0.0.0/8}
env: {}

# Storage for the SQLite database, its key, images and logs. Without it they are lost with the pod.
storage:
  size: 20Gi
  className: ""
  # The directory on the volume. A restore needs an empty database, so give it a new directory.
  folder: ""

# If set, the pod does not run the manager. It reads a backup from `kubectl attach -i` and restores it.
restore: false

# Name of a volume claim for cluster backups, mounted at /backups. Several replicas need ReadWriteMany.
backupClaim: ""

ingress:
  enabled: false
  className: ""
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0" # etcd snapshots are large
  tlsSecret: ""

# Extra services for nodes, each on its own port from 30000 to 32767. Setting a port enables the service.
nodes:
  kms: 0 # unlocks encrypted disks
  logs: 0 # receives logs over TCP and UDP
  mirror: 0 # serves container images
  # Service type for these ports. NodePort opens them on the machine that runs the manager. LoadBalancer allows any port, but must preserve
  # the source address, by which the manager identifies nodes. Hetzner's load balancer does not.
  type: NodePort
  annotations: {}

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 2Gi}
nodeSelector: {}
tolerations: []
