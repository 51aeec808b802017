# Three kv daemons on one host. gossip/docs/deployment.md shows how to build the image, and how to
# create the files in /srv/kv.
name: kv

x-daemon: &daemon
  image: kv
  pull_policy: never
  # With unless-stopped, a daemon that has received SIGHUP would stay down after a reboot.
  restart: always
  mem_limit: 512m
  read_only: true
  cap_drop: [ALL]
  # Sets KV_TOKEN to a read token for the health check.
  env_file: /srv/kv/health.env
  healthcheck:
    # A listing succeeds once the daemon has caught up, even if no key has the prefix.
    test: [CMD, kv, list, health-check/]
    interval: 30s
    start_period: 5m

x-environment: &environment
  GOMEMLIMIT: 460MiB
  # The daemons may need each other to become healthy, so none may wait for another with depends_on.
  KV_JOIN: kv-a,kv-b,kv-c
  KV_KEY_FILE: /etc/kv/gossip.key
  KV_ACCESS: /etc/kv/access
  # Without a value, Compose passes on the variable of your shell, if it is set.
  KV_RESTORE:

# Mount the directory. A mounted file would keep its old contents when an editor replaces it.
x-secrets: &secrets /srv/kv/secrets:/etc/kv:ro

services:
  a:
    <<: *daemon
    container_name: kv-a
    environment: {<<: *environment, KV_NAME: a}
    volumes: ["data-a:/data", *secrets]
    ports: ["127.0.0.1:8080:8080"]
  b:
    <<: *daemon
    container_name: kv-b
    environment: {<<: *environment, KV_NAME: b}
    volumes: ["data-b:/data", *secrets]
    ports: ["127.0.0.1:8081:8080"]
  c:
    <<: *daemon
    container_name: kv-c
    environment: {<<: *environment, KV_NAME: c}
    volumes: ["data-c:/data", *secrets]
    ports: ["127.0.0.1:8082:8080"]

volumes:
  data-a: {name: kv-a}
  data-b: {name: kv-b}
  data-c: {name: kv-c}
