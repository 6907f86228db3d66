# How many processes of each service run. Two of each survive the loss of a node.
replicas:
  intake: 2
  planner: 2
  verifier: 2
  executor: 2
  projector: 2
  notifier: 1

image:
  repository: control-plane/services
  # The version of the chart's application where this is empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

broker:
  # Whether this chart runs the broker: three servers of nats-server. Otherwise `url` names another one.
  enabled: true
  url: ""
  # A secret with a file for each user, such as `intake.password`. Where the chart runs the broker, the secret
  # has `nats-server.conf` too. `controlplane broker-config` writes all of them.
  secret: control-plane-broker
  # A secret with `tls.crt`, `tls.key` and `ca.crt` for the servers of this chart. Of another broker's
  # authority, `ca.crt` is enough.
  tlsSecret: ""
  # The domain of the servers, which their certificate must cover: `<release>-broker.<namespace>.svc` by default.
  domain: ""
  servers: 3
  image: nats:2.15.1-alpine
  durability: disk
  # Into how many streams executions are spread. It is fixed when the log is made.
  streams: 1
  storage:
    size: 50Gi
    className: ""
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 3Gi }

# Of intake and projector: a secret of type kubernetes.io/tls. With it, they speak HTTPS alone.
tls:
  secret: ""
  # Without a certificate, tokens can be read on the way. Say `allow` where something else encrypts, such as a
  # service mesh.
  plaintext: ""

access:
  # A secret with `principals.json`, as `controlplane user add` writes it.
  principalsSecret: ""
  # What schemas/configuration/identity-providers.json describes.
  identityProviders: {}
  # A secret with `sessions.key`, which seals the sessions of browsers. What else it holds, such as the secret of a
  # client for `signIn`, is at /run/sessions.
  sessionsSecret: ""

# Who can be told that something waits: shared/docs/guides/notifications.md.
notices:
  # A secret with `destinations.json` and the files that it names. Without it, no notifier runs.
  secret: ""
  # Where people reach the console, for the links in notices.
  consoleUrl: ""

# Agents may call what is installed: shared/docs/guides/agents.md.
mcp:
  enabled: false
  replicas: 2
  # The address of the control plane, for agents and for this server too: `https://control-plane.example.com`.
  url: ""
  # Identity providers, by address, that agents get their tokens from.
  identityProviders: []

# One address for commands and queries, by the Gateway API. Where `tls.secret` is set, the gateway needs a
# BackendTLSPolicy for intake and projector.
route:
  enabled: false
  hostnames: []
  parentRefs: []

# The read model of each projector.
storage:
  size: 10Gi
  className: ""

# More settings of all services, by name; `controlplane service intake --help` lists them. `HTTPS_PROXY`,
# `HTTP_PROXY` and `NO_PROXY` also apply to the MCP server. Allow the proxy in `networkPolicy.egress`.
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
  mcp: *resources

probes:
  startup: { periodSeconds: 2, failureThreshold: 60 }
  readiness: { periodSeconds: 2, failureThreshold: 1, timeoutSeconds: 2 }
  liveness: { periodSeconds: 10, failureThreshold: 6, timeoutSeconds: 2 }

# Services answer for 5 s more after they are told to stop, while their probe says that they are not ready. So
# they need no hook; one that sleeps gives slower load balancers more time. `sleep` needs Kubernetes 1.30.
preStop: {}
terminationGracePeriodSeconds: 30

disruptionBudget:
  enabled: true
  maxUnavailable: 1

networkPolicy:
  enabled: true
  # Who may ask intake and projector, beside pods of this namespace: peers as a NetworkPolicy has them.
  callers: []
  # Workers and bridges in other namespaces that may connect to the broker, as NetworkPolicy peers.
  workers: []
  # Where services may connect to, beside the broker, names and identity providers: rules of egress.
  egress: []

podAnnotations: {}
nodeSelector: {}
tolerations: []
