# offboarding.yaml
steps:
  - id: last_day
    uses: core.date/wait
    with: { until: "2026-06-30T18:00:00+02:00" }
  - id: badge
    uses: acme.ops/revoke
    needs: [last_day]
    onFailure: continue
    with: { system: badge, employee: E-204 }
  - id: mail
    uses: acme.ops/revoke
    after: [badge]
    with: { system: mail, employee: E-204 }
  - id: report
    uses: acme.ops/note
    needs: [mail]
    when: steps.badge.status == "failed"
    with: { text: { $text: "Collect the badge: {{/steps/badge/error/message}}" } }
