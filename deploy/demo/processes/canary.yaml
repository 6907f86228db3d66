# canary.yaml
steps:
  - id: canary
    uses: acme.ops/deploy
    with: { version: "2.0", percent: 5 }
    compensate: { uses: acme.ops/cancel, with: { reference: { $from: /steps/canary/output/id } } }
  - id: health
    uses: acme.ops/rollout_status
    needs: [canary]
    with: { version: "2.0" }
    poll: { until: output.state == "ready", intervalMs: 500, maxPolls: 20 }
  - id: abort
    uses: core.fail/fail
    when: steps.health.output.error_rate > 0.01
    with: { message: { $text: "the canary's error rate is {{/steps/health/output/error_rate}}" } }
  - id: promote
    uses: acme.ops/deploy
    after: [abort]
    with: { version: "2.0", percent: 100 }
