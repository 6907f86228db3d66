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
    - matches:
        - path:
            type: Exact
            value: /v1/access.list
        - path:
            type: Exact
            value: /v1/controlPlane.access.list
        - path:
            type: Exact
            value: /v1/action.list
        - path:
            type: Exact
            value: /v1/controlPlane.action.list
        - path:
            type: Exact
            value: /v1/approval.list
        - path:
            type: Exact
            value: /v1/controlPlane.approval.list
        - path:
            type: Exact
            value: /v1/event.list
        - path:
            type: Exact
            value: /v1/controlPlane.event.list
        - path:
            type: Exact
            value: /v1/evidence.checkpoint
        - path:
            type: Exact
            value: /v1/controlPlane.evidence.checkpoint
        - path:
            type: Exact
            value: /v1/evidence.get
        - path:
            type: Exact
            value: /v1/controlPlane.evidence.get
        - path:
            type: Exact
            value: /v1/execution.get
        - path:
            type: Exact
            value: /v1/controlPlane.execution.get
        - path:
            type: Exact
            value: /v1/execution.list
        - path:
            type: Exact
            value: /v1/controlPlane.execution.list
        - path:
            type: Exact
            value: /v1/notice.list
        - path:
            type: Exact
            value: /v1/controlPlane.notice.list
        - path:
            type: Exact
            value: /v1/policy.explain
        - path:
            type: Exact
            value: /v1/controlPlane.policy.explain
        - path:
            type: Exact
            value: /v1/health.get
        - path:
            type: Exact
            value: /v1/controlPlane.health.get
        - path:
            type: Exact
            value: /v1/hold.list
        - path:
            type: Exact
            value: /v1/controlPlane.hold.list
        - path:
            type: Exact
            value: /v1/task.get
        - path:
            type: Exact
            value: /v1/controlPlane.task.get
        - path:
            type: Exact
            value: /v1/task.list
        - path:
            type: Exact
            value: /v1/controlPlane.task.list
        - path:
            type: Exact
            value: /v1/incident.list
        - path:
            type: Exact
            value: /v1/controlPlane.incident.list
        - path:
            type: Exact
            value: /v1/policy.get
        - path:
            type: Exact
            value: /v1/controlPlane.policy.get
        - path:
            type: Exact
            value: /v1/policy.list
        - path:
            type: Exact
            value: /v1/controlPlane.policy.list
        - path:
            type: Exact
            value: /v1/policy.simulate
        - path:
            type: Exact
            value: /v1/controlPlane.policy.simulate
        - path:
            type: Exact
            value: /v1/principal.get
        - path:
            type: Exact
            value: /v1/controlPlane.principal.get
        - path:
            type: Exact
            value: /v1/principal.list
        - path:
            type: Exact
            value: /v1/controlPlane.principal.list
        - path:
            type: Exact
            value: /v1/schedule.list
        - path:
            type: Exact
            value: /v1/controlPlane.schedule.list
        - path:
            type: Exact
            value: /v1/skill.list
        - path:
            type: Exact
            value: /v1/controlPlane.skill.list
        - path:
            type: Exact
            value: /v1/skill.verify
        - path:
            type: Exact
            value: /v1/controlPlane.skill.verify
        - path:
            type: Exact
            value: /v1/trace.get
        - path:
            type: Exact
            value: /v1/controlPlane.trace.get
        - path:
            type: Exact
            value: /v1/workspace.list
        - path:
            type: Exact
            value: /v1/controlPlane.workspace.list
        - path:
            type: Exact
            value: /openapi.json
        - path:
            type: Exact
            value: /asyncapi.json
      backendRefs:
        - name: projector
          port: 8080
    # The console has its own rule, because a rule can have at most 64 matches.
    - matches:
        - path:
            type: Exact
            value: /
        - path:
            type: PathPrefix
            value: /executions
        - path:
            type: PathPrefix
            value: /approvals
        - path:
            type: PathPrefix
            value: /skills
        - path:
            type: PathPrefix
            value: /policies
        - path:
            type: PathPrefix
            value: /incidents
        - path:
            type: PathPrefix
            value: /schedules
        - path:
            type: PathPrefix
            value: /tasks
        - path:
            type: PathPrefix
            value: /log
        - path:
            type: PathPrefix
            value: /health
        - path:
            type: PathPrefix
            value: /sign-in
        - path:
            type: PathPrefix
            value: /assets
        - path:
            type: PathPrefix
            value: /session
      backendRefs:
        - name: projector
          port: 8080
    - matches:
        - path:
            type: PathPrefix
            value: /v1
          method: POST
      backendRefs:
        - name: intake
          port: 8080
    - matches:
        - path:
            type: PathPrefix
            value: /v1
      # A live feed stays open for as long as its subject is active.
      timeouts:
        request: 0s
      backendRefs:
        - name: projector
          port: 8080
    # MCP requests from agents, if `controlplane mcp` is running. A call may block until its outcome is known.
    - matches:
        - path:
            type: Exact
            value: /mcp
        - path:
            type: PathPrefix
            value: /.well-known/oauth-protected-resource
      timeouts:
        request: 60s
      backendRefs:
        - name: mcp
          port: 8080
