# A control plane and its project on one production host. Run setup.sh first. See shared/docs/operations/packages.md.
#
# Each container gets only its own secrets. The ingress ends TLS, and the other connections stay on this host.
name: control-plane-production

x-base: &base
  user: ${OWNER:?run setup.sh first}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  networks: [services]
  logging:
    driver: local

x-environment: &environment
  CONTROL_PLANE_NATS_URL: nats://broker:4222
  CONTROL_PLANE_DURABILITY: disk
  CONTROL_PLANE_PLAINTEXT: allow
  CONTROL_PLANE_CONSOLE_URL: ${URL:?run setup.sh first}
  CONTROL_PLANE_STORAGE_KEY_FILE: /run/secrets/storage.key

x-callers: &callers
  CONTROL_PLANE_PRINCIPALS_FILE: /run/secrets/principals.json
  CONTROL_PLANE_SESSION_KEY_FILE: /run/secrets/sessions.key
  CONTROL_PLANE_NATS_API: "on"

x-project: &project
  CONTROL_PLANE_NATS_URL: nats://broker:4222
  CONTROL_PLANE_PROJECT: /project/controlplane.yaml
  CONTROL_PLANE_WORKSPACE: ${WORKSPACE:?run setup.sh first}

x-service: &service
  <<: *base
  image: ${SERVICES_IMAGE:-control-plane/services}
  depends_on:
    log: { condition: service_completed_successfully }
  # The log records the paths of the storage and its key, which the CLI on this host also uses.
  volumes: ["${STORAGE:?run setup.sh first}:${STORAGE}:ro"]
  # Longer than a service needs to finish its in-flight work.
  stop_grace_period: 30s

services:
  broker:
    <<: *base
    image: nats:2.15.1-alpine
    command: [--config, /run/secrets/nats-server.conf, --http_port, "8222"]
    secrets: [nats-server.conf]
    volumes: ["./data/log:/log"]
    networks: [services, tools]
    # For the CLI on this host.
    ports: ["127.0.0.1:4222:4222"]
    stop_grace_period: 60s
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz"]
      interval: 2s
      start_period: 5m

  log:
    <<: *service
    restart: "no"
    command:
      - install
      - --nats-url=nats://broker:4222
      - --nats-password-file=/run/secrets/installer.password
      - --principals=/run/secrets/principals.json
      - --storage=${STORAGE}
      - --storage-key=${STORAGE_KEY:?run setup.sh first}
    secrets: [installer.password, archiver.password, principals.json]
    volumes: ["${STORAGE}:${STORAGE}", "${STORAGE_KEY}:${STORAGE_KEY}:ro"]
    depends_on:
      broker: { condition: service_healthy }

  intake:
    <<: *service
    command: [service, intake]
    secrets: [intake.password, storage.key, principals.json, sessions.key]
    environment:
      <<: [*environment, *callers]
      CONTROL_PLANE_NATS_USER: intake
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/intake.password

  planner:
    <<: *service
    command: [service, planner]
    secrets: [planner.password, storage.key]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: planner
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/planner.password

  verifier:
    <<: *service
    command: [service, verifier]
    secrets: [verifier.password, storage.key]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: verifier
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/verifier.password

  executor:
    <<: *service
    command: [service, executor]
    secrets: [executor.password, storage.key]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: executor
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/executor.password

  projector:
    <<: *service
    command: [service, projector]
    secrets: [projector.password, storage.key, principals.json, sessions.key, archiver.password, checkpoints.pem]
    volumes: ["${STORAGE}:${STORAGE}", "./data/read-model:/var/lib/control-plane"]
    environment:
      <<: [*environment, *callers]
      CONTROL_PLANE_NATS_USER: projector
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/projector.password
      CONTROL_PLANE_ARCHIVER_PASSWORD_FILE: /run/secrets/archiver.password
      CONTROL_PLANE_CHECKPOINT_KEY_FILE: /run/secrets/checkpoints.pem

  notifier:
    <<: *service
    command: [service, notifier]
    secrets: [notifier.password, storage.key]
    volumes: ["${STORAGE}:${STORAGE}:ro", "./project:/project:ro", "./notices:/notices:ro"]
    # For the token of a Slack channel with `approvals`.
    env_file: [secrets/gateway.env]
    environment:
      <<: [*environment, *project]
      CONTROL_PLANE_NATS_USER: notifier
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/notifier.password
      # Optional, for destinations that the project does not define.
      CONTROL_PLANE_NOTICES_FILE: /notices/destinations.json

  gateway:
    <<: *service
    command: [service, gateway]
    secrets: [gateway.password, sessions.key, credentials.key]
    volumes: ["./project:/project:ro"]
    env_file: [secrets/gateway.env]
    environment:
      <<: *project
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/gateway.password
      CONTROL_PLANE_SESSION_KEY_FILE: /run/secrets/sessions.key
      CONTROL_PLANE_CREDENTIALS_KEY_FILE: /run/secrets/credentials.key
      CONTROL_PLANE_PLAINTEXT: allow
      CONTROL_PLANE_CONSOLE_URL: ${URL}
      CONTROL_PLANE_API_URL: http://ingress:8080

  # Tools are other people's programs, so the broker is the only container on their network.
  runner:
    <<: *service
    image: ${RUNNER_IMAGE:-control-plane/runner}
    command: [service, runner]
    secrets: [worker.password, credentials.key]
    volumes: ["./project:/project", "./data/runner:/home/runner"]
    # Package managers run programs from there.
    tmpfs: ["/tmp:exec"]
    networks: [tools]
    # Tools finish their running calls.
    stop_grace_period: 10m
    env_file: [secrets/runner.env]
    environment:
      <<: *project
      CONTROL_PLANE_NATS_PASSWORD_FILE: /run/secrets/worker.password
      CONTROL_PLANE_CREDENTIALS_KEY_FILE: /run/secrets/credentials.key
      CONTROL_PLANE_RUNNER_STATE: /home/runner/servers.json

  ingress:
    <<: *base
    image: nginx:1.28-alpine
    entrypoint: [nginx, -e, stderr, -c, /etc/nginx/control-plane.conf, -g, daemon off;]
    volumes: ["./data/nginx.conf:/etc/nginx/control-plane.conf:ro", "./tls:/etc/nginx/tls:ro"]
    ports: ["443:8443"]
    # nginx resolves these names when it starts.
    depends_on:
      intake: { condition: service_started, restart: true }
      projector: { condition: service_started, restart: true }
      gateway: { condition: service_started, restart: true }

networks:
  services:
  tools:

secrets:
  nats-server.conf: { file: secrets/nats-server.conf }
  principals.json: { file: secrets/users.json }
  checkpoints.pem: { file: secrets/checkpoints.pem }
  storage.key: { file: secrets/storage.key }
  sessions.key: { file: secrets/sessions.key }
  credentials.key: { file: secrets/credentials.key }
  installer.password: { file: secrets/passwords/installer.password }
  archiver.password: { file: secrets/passwords/archiver.password }
  intake.password: { file: secrets/passwords/intake.password }
  planner.password: { file: secrets/passwords/planner.password }
  verifier.password: { file: secrets/passwords/verifier.password }
  executor.password: { file: secrets/passwords/executor.password }
  projector.password: { file: secrets/passwords/projector.password }
  notifier.password: { file: secrets/passwords/notifier.password }
  gateway.password: { file: secrets/passwords/gateway.password }
  worker.password: { file: secrets/passwords/worker.password }
