# This file runs three nodes on one machine: see docs/start/compose.md. Build their image in a checkout of Posthorn:
#
#   docker build -t posthorn -f deploy/Containerfile .
#
# Then run these commands in a copy of this folder. Skip the first if the file .env exists.
#
#   (umask 077; for name in ADMIN_PASSWORD WORKER_PASSWORD CLUSTER_SECRET; do echo "$name=$(openssl rand -hex 32)"; done >.env)
#   docker compose -f cluster.yaml up --wait
name: posthorn-cluster

x-environment: &environment
  POSTHORN_ACCESS_DEFAULT_USER: admin
  POSTHORN_ACCESS_DEFAULT_PASSWORD: ${ADMIN_PASSWORD:?set it in the file .env to a password for the user admin}
  POSTHORN_CLUSTER_LISTEN: "*:25672"
  POSTHORN_CLUSTER_NODES: mq1:25672,mq2:25672,mq3:25672
  POSTHORN_CLUSTER_SECRET_FILE: /tmp/cluster-secret
  CLUSTER_SECRET: ${CLUSTER_SECRET:?set it in the file .env to the output of openssl rand -hex 32}

# No node depends on another, because a new node is healthy only after it has found a majority.
x-node: &node
  image: posthorn
  # No registry has Posthorn, so a pulled image of this name would be somebody else's.
  pull_policy: never
  # A node reads the secret only from a file. A mounted file would keep its owner, so the node's user could not read it.
  entrypoint:
    - sh
    - -ec
    - |
      (umask 077; printenv CLUSTER_SECRET >"$$POSTHORN_CLUSTER_SECRET_FILE")
      unset CLUSTER_SECRET
      exec posthornd "$$@"
    - posthornd
  healthcheck:
    test: [CMD, posthorn, health]
    interval: 5s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# A member must keep its name and its volume. It advertises its host name, because its IP address can change at each start.
services:
  mq1:
    <<: *node
    hostname: mq1
    environment:
      <<: *environment
      POSTHORN_NODE_NAME: mq1
      POSTHORN_CLUSTER_ADVERTISE: mq1:25672
    ports: ["127.0.0.1:5701:5672", "127.0.0.1:15701:15672"]
    volumes: ["mq1:/var/lib/posthorn"]

  mq2:
    <<: *node
    hostname: mq2
    environment:
      <<: *environment
      POSTHORN_NODE_NAME: mq2
      POSTHORN_CLUSTER_ADVERTISE: mq2:25672
    ports: ["127.0.0.1:5702:5672", "127.0.0.1:15702:15672"]
    volumes: ["mq2:/var/lib/posthorn"]

  mq3:
    <<: *node
    hostname: mq3
    environment:
      <<: *environment
      POSTHORN_NODE_NAME: mq3
      POSTHORN_CLUSTER_ADVERTISE: mq3:25672
    ports: ["127.0.0.1:5703:5672", "127.0.0.1:15703:15672"]
    volumes: ["mq3:/var/lib/posthorn"]

volumes:
  mq1:
  mq2:
  mq3:
