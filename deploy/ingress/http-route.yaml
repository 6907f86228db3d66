# A single address for commands, queries and the browser console, as a Kubernetes Gateway API route. Queries go to the
# projector regardless of HTTP method. All other POST requests go to intake. The most specific match wins. Health and
# metrics endpoints have no route, so they stay internal.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: control-plane
spec:
  parentRefs:
    - name: public
  hostnames:
    - control-plane.example.com
  rules:
    # The console and the queries, in rules of at most 64 matches. Then MCP clients, sign-ins, channels and connections,
    # if `controlplane service gateway` is running.
    # Generated.
    - matches:
        - path: { type: Exact, value: / }
        - path: { type: Exact, value: /oauth/authorize }
        - path: { type: Exact, value: /openapi.json }
        - path: { type: Exact, value: /asyncapi.json }
        - path: { type: Exact, value: /v1/execution.get }
        - path: { type: Exact, value: /v1/controlPlane.execution.get }
        - path: { type: Exact, value: /v1/execution.list }
        - path: { type: Exact, value: /v1/controlPlane.execution.list }
        - path: { type: Exact, value: /v1/trace.get }
        - path: { type: Exact, value: /v1/controlPlane.trace.get }
        - path: { type: Exact, value: /v1/policy.explain }
        - path: { type: Exact, value: /v1/controlPlane.policy.explain }
        - path: { type: Exact, value: /v1/skill.list }
        - path: { type: Exact, value: /v1/controlPlane.skill.list }
        - path: { type: Exact, value: /v1/skill.verify }
        - path: { type: Exact, value: /v1/controlPlane.skill.verify }
        - path: { type: Exact, value: /v1/approval.list }
        - path: { type: Exact, value: /v1/controlPlane.approval.list }
        - path: { type: Exact, value: /v1/incident.list }
        - path: { type: Exact, value: /v1/controlPlane.incident.list }
        - path: { type: Exact, value: /v1/health.get }
        - path: { type: Exact, value: /v1/controlPlane.health.get }
        - path: { type: Exact, value: /v1/action.list }
        - path: { type: Exact, value: /v1/controlPlane.action.list }
        - path: { type: Exact, value: /v1/batch.preview }
        - path: { type: Exact, value: /v1/controlPlane.batch.preview }
        - path: { type: Exact, value: /v1/policy.get }
        - path: { type: Exact, value: /v1/controlPlane.policy.get }
        - path: { type: Exact, value: /v1/policy.list }
        - path: { type: Exact, value: /v1/controlPlane.policy.list }
        - path: { type: Exact, value: /v1/policy.simulate }
        - path: { type: Exact, value: /v1/controlPlane.policy.simulate }
        - path: { type: Exact, value: /v1/policy.check }
        - path: { type: Exact, value: /v1/controlPlane.policy.check }
        - path: { type: Exact, value: /v1/policy.prepare }
        - path: { type: Exact, value: /v1/controlPlane.policy.prepare }
        - path: { type: Exact, value: /v1/overview.get }
        - path: { type: Exact, value: /v1/controlPlane.overview.get }
        - path: { type: Exact, value: /v1/task.approval.list }
        - path: { type: Exact, value: /v1/controlPlane.task.approval.list }
        - path: { type: Exact, value: /v1/notice.list }
        - path: { type: Exact, value: /v1/controlPlane.notice.list }
        - path: { type: Exact, value: /v1/retention.get }
        - path: { type: Exact, value: /v1/controlPlane.retention.get }
        - path: { type: Exact, value: /v1/erasure.preview }
        - path: { type: Exact, value: /v1/controlPlane.erasure.preview }
        - path: { type: Exact, value: /v1/erasure.list }
        - path: { type: Exact, value: /v1/controlPlane.erasure.list }
        - path: { type: Exact, value: /v1/hold.list }
        - path: { type: Exact, value: /v1/controlPlane.hold.list }
        - path: { type: Exact, value: /v1/principal.get }
        - path: { type: Exact, value: /v1/controlPlane.principal.get }
        - path: { type: Exact, value: /v1/principal.list }
        - path: { type: Exact, value: /v1/controlPlane.principal.list }
        - path: { type: Exact, value: /v1/connection.list }
        - path: { type: Exact, value: /v1/controlPlane.connection.list }
        - path: { type: Exact, value: /v1/workspace.list }
        - path: { type: Exact, value: /v1/controlPlane.workspace.list }
        - path: { type: Exact, value: /v1/task.get }
        - path: { type: Exact, value: /v1/controlPlane.task.get }
        - path: { type: Exact, value: /v1/task.list }
        - path: { type: Exact, value: /v1/controlPlane.task.list }
        - path: { type: Exact, value: /v1/schedule.list }
        - path: { type: Exact, value: /v1/controlPlane.schedule.list }
      backendRefs:
        - { name: projector, port: 8080 }
    - matches:
        - path: { type: Exact, value: /v1/access.list }
        - path: { type: Exact, value: /v1/controlPlane.access.list }
        - path: { type: Exact, value: /v1/event.list }
        - path: { type: Exact, value: /v1/controlPlane.event.list }
        - path: { type: Exact, value: /v1/evidence.checkpoint }
        - path: { type: Exact, value: /v1/controlPlane.evidence.checkpoint }
        - path: { type: Exact, value: /v1/evidence.get }
        - path: { type: Exact, value: /v1/controlPlane.evidence.get }
        - path: { type: PathPrefix, value: /setup }
        - path: { type: PathPrefix, value: /agents }
        - path: { type: PathPrefix, value: /accounts }
        - path: { type: PathPrefix, value: /overview }
        - path: { type: PathPrefix, value: /admin }
        - path: { type: PathPrefix, value: /executions }
        - path: { type: PathPrefix, value: /approvals }
        - path: { type: PathPrefix, value: /skills }
        - path: { type: PathPrefix, value: /policies }
        - path: { type: PathPrefix, value: /incidents }
        - path: { type: PathPrefix, value: /schedules }
        - path: { type: PathPrefix, value: /tasks }
        - path: { type: PathPrefix, value: /log }
        - path: { type: PathPrefix, value: /health }
        - path: { type: PathPrefix, value: /sign-in }
        - path: { type: PathPrefix, value: /assets }
        - path: { type: PathPrefix, value: /session }
      backendRefs:
        - { name: projector, port: 8080 }
    - matches:
        - path: { type: PathPrefix, value: /mcp }
        - path: { type: PathPrefix, value: /oauth }
        - path: { type: PathPrefix, value: /channels }
        - path: { type: PathPrefix, value: /connections }
        - path: { type: PathPrefix, value: /connection-previews }
        - path: { type: PathPrefix, value: /sign-in-links }
        - path: { type: PathPrefix, value: /.well-known/oauth-protected-resource }
        - path: { type: PathPrefix, value: /.well-known/oauth-authorization-server }
      timeouts: { request: 60s }
      backendRefs:
        - { name: gateway, port: 8080 }
    # The rest of the API.
    - matches:
        - path: { type: PathPrefix, value: /v1 }
          method: POST
      backendRefs:
        - { name: intake, port: 8080 }
    - matches:
        - path: { type: PathPrefix, value: /v1 }
      # A live feed stays open for as long as its subject is active.
      timeouts: { request: 0s }
      backendRefs:
        - { name: projector, port: 8080 }
