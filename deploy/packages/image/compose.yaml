# A control plane on one machine, with each service in its own container. Start it with `docker compose up`. Then run
# commands such as `docker compose exec worker controlplane skill actions`, which lists the available actions.
#
# This setup is for evaluation. All containers read the same secrets directory, and there is no backup. For production,
# use ../compose.
name: control-plane

x-base: &base
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-services: &services
  build: &build
    context: ../../..
    dockerfile: deploy/packages/image/Containerfile
    target: services
  image: control-plane/services

x-demo: &demo
  build: { <<: *build, target: demo }
  image: control-plane/demo

x-environment: &environment
  CONTROL_PLANE_NATS_URL: nats://broker:4222
  CONTROL_PLANE_DURABILITY: disk
  # Only the two ports below are exposed outside the container network.
  CONTROL_PLANE_PLAINTEXT: allow

x-service: &service
  <<: [*base, *services]
  depends_on:
    log: { condition: service_completed_successfully }
  volumes: ["secrets:/secrets:ro"]
  # Longer than a service needs to finish its in-flight work.
  stop_grace_period: 30s

services:
  users:
    <<: [*base, *demo]
    restart: "no"
    command: [prepare.py, users]
    volumes: ["secrets:/secrets", "log:/log"]

  broker:
    <<: *base
    image: nats:2.15.1-alpine
    user: "65532:65532"
    command: [--config, /secrets/nats-server.conf, --http_port, "8222"]
    depends_on:
      users: { condition: service_completed_successfully }
    volumes: ["secrets:/secrets:ro", "log:/log"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz"]
      interval: 2s
      start_period: 30s

  log:
    <<: [*base, *services]
    restart: "no"
    command:
      - install
      - --nats-url=nats://broker:4222
      - --nats-password-file=/secrets/passwords/installer.password
      - --principals=/secrets/principals.json
    depends_on:
      broker: { condition: service_healthy }
    volumes: ["secrets:/secrets:ro"]

  intake:
    <<: *service
    command: [service, intake]
    ports: ["127.0.0.1:8080:8080"]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: intake
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/intake.password
      CONTROL_PLANE_PRINCIPALS_FILE: /secrets/principals.json

  planner:
    <<: *service
    command: [service, planner]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: planner
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/planner.password

  verifier:
    <<: *service
    command: [service, verifier]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: verifier
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/verifier.password

  executor:
    <<: *service
    command: [service, executor]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: executor
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/executor.password

  projector:
    <<: *service
    command: [service, projector]
    volumes: ["secrets:/secrets:ro", "read-model:/var/lib/control-plane"]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: projector
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/projector.password
      CONTROL_PLANE_ARCHIVER_PASSWORD_FILE: /secrets/passwords/archiver.password
      CONTROL_PLANE_PRINCIPALS_FILE: /secrets/principals.json

  # The console and the whole API at http://127.0.0.1:8081.
  ingress:
    <<: *base
    image: nginx:1.28-alpine
    user: "65532:65532"
    entrypoint: [sh, /ingress/ingress.sh, /ingress/routes.conf]
    ports: ["127.0.0.1:8081:8080"]
    # nginx resolves both names when it starts.
    depends_on:
      intake: { condition: service_started, restart: true }
      projector: { condition: service_started, restart: true }
    tmpfs: [/tmp]
    volumes: ["./ingress.sh:/ingress/ingress.sh:ro", "../../ingress/nginx.conf:/ingress/routes.conf:ro"]

  # To start the notifier too, run `docker compose --profile notices up`. Put `destinations.json` and its secrets in the
  # `notices` directory next to this file.
  notifier:
    <<: *service
    profiles: [notices]
    command: [service, notifier]
    volumes: ["secrets:/secrets:ro", "./notices:/notices:ro"]
    environment:
      <<: *environment
      CONTROL_PLANE_NATS_USER: notifier
      CONTROL_PLANE_NATS_PASSWORD_FILE: /secrets/passwords/notifier.password
      CONTROL_PLANE_NOTICES_FILE: /notices/destinations.json
      CONTROL_PLANE_CONSOLE_URL: http://127.0.0.1:8081

  skills:
    <<: [*base, *demo]
    restart: "no"
    command: [prepare.py, skills]
    depends_on:
      intake: { condition: service_healthy }
      verifier: { condition: service_healthy }
      projector: { condition: service_healthy }
    tmpfs: [/tmp]
    volumes: ["secrets:/secrets"]

  worker:
    <<: [*base, *demo]
    # The worker reads its password from the environment, because arguments are visible to other users.
    entrypoint: [sh, -c, "CP_NATS_PASSWORD=$$(cat /secrets/passwords/worker.password) exec python3 worker.py"]
    depends_on:
      log: { condition: service_completed_successfully }
    volumes: ["secrets:/secrets:ro"]
    environment:
      CP_NATS_URL: nats://broker:4222
      CP_NATS_USER: worker
      CP_WORKSPACE: demo

volumes:
  secrets:
  log:
  read-model:
