# payouts.yaml
steps:
  - id: due
    uses: acme.ops/due_payouts
    with: { limit: 1000 }
  - id: pay
    uses: acme.ops/pay
    forEach: { $from: /steps/due/output/result }
    maxItems: 10000
    maxFailures: 10
    with: { account: { $item: /account }, cents: { $item: /cents }, currency: EUR }
