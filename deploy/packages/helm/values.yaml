# The number of replicas of each service. With two of each, the control plane survives the loss of a node.
replicas:
  intake: 2
  planner: 2
  verifier: 2
  executor: 2
  projector: 2
  notifier: 1
  gateway: 2
  runner: 2

gateway:
  # The public URL, such as `https://control-plane.example.com`. If it is set, the gateway serves MCP clients, their
  # sign-in and the project's channels. See shared/docs/operations/gateway.md.
  url: ""
  # A secret with the channels' secrets, whose entries become environment variables of the gateway and the notifier.
  secret: ""

project:
  # An image based on `control-plane/runner`, with the project in /project. If it is set, runners run its tools.
  image: ""
  workspace: demo
  # A secret whose entries become the runners' environment variables, for the tools' secrets.
  secret: ""
  # A secret with `credentials.key`, which encrypts personal accounts and the console's connections. By default, the
  # chart generates one.
  credentialsSecret: ""

image:
  repository: control-plane/services
  # Defaults to the chart's appVersion if empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

broker:
  # Whether this chart runs the broker, as three nats-server pods. Otherwise, set `url` to an external broker.
  enabled: true
  url: ""
  # A secret with one file per user, such as `intake.password`. If the chart runs the broker, the secret must also
  # contain `nats-server.conf`. `controlplane broker-config` generates all of these files.
  secret: control-plane-broker
  # A secret with `tls.crt`, `tls.key` and `ca.crt` for this chart's broker servers. For an external broker, only the
  # `ca.crt` of its certificate authority is needed.
  tlsSecret: ""
  # The domain of the servers, which their certificate must cover: `<release>-broker.<namespace>.svc` by default.
  domain: ""
  servers: 3
  image: nats:2.15.1-alpine
  durability: disk
  # The number of streams that executions are distributed across. It cannot change after the log is created.
  streams: 1
  storage:
    size: 50Gi
    className: ""
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 3Gi }

# A secret of type kubernetes.io/tls for intake, the projector and the gateway. If it is set, they serve only HTTPS.
tls:
  secret: ""
  # Without a certificate, tokens can be read in transit. Set this to `allow` if another layer, such as a service mesh,
  # encrypts the traffic.
  plaintext: ""

access:
  # A secret with `principals.json`, as written by `controlplane user add`.
  principalsSecret: ""
  # Identity providers, in the format of schemas/configuration/identity-providers.json.
  identityProviders: {}
  # A secret with `sessions.key`, which seals browser sessions. Its other entries, such as a client secret for `signIn`,
  # are mounted at /run/sessions. With `gateway.url`, the chart generates one by default.
  sessionsSecret: ""

# Notification destinations. See shared/docs/guides/notifications.md.
notices:
  # A secret with the files that the project's `notifications` refer to, such as `approvers.url`, and the directory of the
  # project in which they appear.
  filesSecret: ""
  filesDirectory: .
  # A secret with `destinations.json` and the files that it references. A notifier runs if this or `project.image` is set.
  secret: ""
  # The public URL of the console, used for links in notifications. Defaults to `gateway.url`.
  consoleUrl: ""
  # A secret with `slack.json` and the signing secret, for votes from Slack. See shared/docs/guides/slack.md.
  slackSecret: ""

# The optional PostgreSQL projection for dashboards. See shared/docs/operations/postgresql.md.
postgres:
  # A secret with the connection URL as `url`. Its other entries, such as `ca.crt`, are mounted at /run/postgres.
  secret: ""
  # The database's port, which the network policy opens for the projector.
  port: 5432

# An MCP server without its own sign-in or channels, for an installation that has no `gateway.url`.
mcp:
  enabled: false
  replicas: 2
  # The control plane address used by both agents and this server, such as `https://control-plane.example.com`.
  url: ""
  # The URLs of the identity providers that issue tokens to agents.
  identityProviders: []
  # The scopes that clients request from them: the provider's `mcp.scope` and `mcp.extraScopes`.
  scopes: []

# A single address for commands and queries, through the Gateway API. If `tls.secret` is set, the ingress needs a
# BackendTLSPolicy for intake, the projector and the gateway.
route:
  enabled: false
  hostnames: []
  parentRefs: []

keys:
  # A secret with `checkpoints.pem` and `storage.key`. By default, the chart generates `<release>-keys` once. Set this if
  # you render the chart without access to the cluster, as Argo CD does.
  secret: ""

storage:
  # The bucket for the archive and the continuous backup: `s3://BUCKET/PREFIX?endpoint=URL&region=NAME`. The network
  # policy opens the endpoint's port.
  location: ""
  # A secret whose entry `credentials` has the bucket's `AWS_…=value` lines.
  credentialsSecret: ""
  # The volume of each projector's read model.
  size: 10Gi
  className: ""

# Additional settings for all services, by name. `controlplane service intake --help` lists them. `HTTPS_PROXY`,
# `HTTP_PROXY` and `NO_PROXY` also apply to runners and the MCP server. Allow the proxy in `networkPolicy.egress`.
settings: {}

resources:
  intake: &resources
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 1Gi }
  planner: *resources
  verifier: *resources
  executor: *resources
  projector: *resources
  notifier: *resources
  gateway: *resources
  mcp: *resources
  # This includes the tools.
  runner:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 4Gi }

probes:
  startup: { periodSeconds: 2, failureThreshold: 60 }
  readiness: { periodSeconds: 2, failureThreshold: 1, timeoutSeconds: 2 }
  liveness: { periodSeconds: 10, failureThreshold: 6, timeoutSeconds: 2 }

# After SIGTERM, services keep responding for 5 s while their readiness probe fails, so they need no hook. A hook that
# sleeps gives slower load balancers more time. `sleep` requires Kubernetes 1.30.
preStop: {}
terminationGracePeriodSeconds: 30

disruptionBudget:
  enabled: true
  maxUnavailable: 1

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may connect to intake, the projector and the gateway, in addition to pods in this namespace.
  callers: []
  # Workers and bridges in other namespaces that may connect to the broker, as NetworkPolicy peers.
  workers: []
  # Egress rules for destinations that services may connect to, in addition to the broker, DNS and identity providers.
  # Gateways and runners may also connect to port 443.
  egress: []

podAnnotations: {}
nodeSelector: {}
tolerations: []
