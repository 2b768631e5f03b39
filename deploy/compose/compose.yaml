# This file runs one node and a Python worker: see docs/start/compose.md. Build the node's image in a checkout of Posthorn:
#
#   docker build -t posthorn -f deploy/Containerfile .
#
# Then run these commands in a copy of this folder:
#
#   cp /path/to/posthorn_sdk-0.5.0-py3-none-any.whl worker/
#   (umask 077; for name in ADMIN_PASSWORD WORKER_PASSWORD CLUSTER_SECRET; do echo "$name=$(openssl rand -hex 32)"; done >.env)
#   docker compose up --wait
name: posthorn

x-confined: &confined
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node:
    <<: *confined
    image: posthorn
    # No registry has Posthorn, so a pulled image of this name would be somebody else's.
    pull_policy: never
    # The node's name contains the host name, which would otherwise change with each new container.
    hostname: node
    environment:
      POSTHORN_ACCESS_DEFAULT_USER: admin
      POSTHORN_ACCESS_DEFAULT_PASSWORD: &admin-password ${ADMIN_PASSWORD:?set it in the file .env to a password for the user admin}
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    volumes: ["data:/var/lib/posthorn"]
    healthcheck:
      test: [CMD, posthorn, health]
      interval: 5s
      timeout: 5s
      start_period: 60s
    restart: unless-stopped
    stop_grace_period: 30s

  # This service creates or updates the worker's user, and exits. The worker never gets the administrator's password.
  worker-user:
    <<: *confined
    image: posthorn
    pull_policy: never
    entrypoint:
      - sh
      - -ec
      - |
        if posthorn users list | grep -q '^worker\( \|$$\)'; then verb=password; else verb=add; fi
        printenv WORKER_PASSWORD | posthorn users "$$verb" worker
        posthorn permissions set worker "$$KINDS" "$$KINDS" "$$KINDS"
    environment:
      POSTHORN_URL: http://node:15672
      POSTHORN_USER: admin
      POSTHORN_PASSWORD: *admin-password
      WORKER_PASSWORD: &worker-password ${WORKER_PASSWORD:?set it in the file .env to a password for the user worker}
      # The pattern must match every kind of the service, as in ^(counter|order)/.
      KINDS: ^counter/
    depends_on:
      node: {condition: service_healthy}
    healthcheck: {disable: true}
    restart: "no"

  worker:
    <<: *confined
    build: {context: worker, dockerfile: Containerfile}
    pull_policy: build
    environment:
      POSTHORN_URL: ws://node:5672
      POSTHORN_USER: worker
      POSTHORN_PASSWORD: *worker-password
    depends_on:
      node: {condition: service_healthy}
      worker-user: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, python, health.py]
      interval: 15s
      timeout: 15s
      start_period: 30s
    restart: unless-stopped
    # A stopping worker waits up to 25 s for its running handlers.
    stop_grace_period: 30s

volumes:
  data:
