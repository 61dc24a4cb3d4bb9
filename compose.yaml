# Talos Manager with Postgres: see docs/getting-started/install-manager.md. Any setting can go in a .env file next to this file.
services:
  manager:
    build: .
    image: talos-manager
    restart: always
    read_only: true
    tmpfs: [/tmp]
    volumes: [data:/data]
    ports: ["${BIND:-127.0.0.1}:${PORT:-8080}:8080"] # a proxy on this host terminates HTTPS
    env_file: .env
    environment: # overrides .env
      LISTEN: ":8080"
      DATA_DIR: /data
      TMPDIR: /data # /tmp is in memory, and etcd snapshots may be large
      DATABASE_URL: postgres://manager:${POSTGRES_PASSWORD}@database:5432/manager
      HOST: ${HOST:?the public address of the manager}
      SEAL_KEY: ${SEAL_KEY:?make one with openssl rand -hex 32, and keep a copy}
      BASIC_AUTH_PASSWORD: ${BASIC_AUTH_PASSWORD:?the password of the web page}
    depends_on: {database: {condition: service_healthy}}
  database:
    image: docker.io/library/postgres:17
    restart: always
    volumes: [database:/var/lib/postgresql/data]
    environment:
      POSTGRES_USER: manager
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?any password}
    healthcheck: # over TCP: on its first start, Postgres answers on the Unix socket before it is ready
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, manager]
      interval: 2s
      retries: 60
volumes:
  data:
  database:
