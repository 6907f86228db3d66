# branches.yaml
steps:
  - id: order
    uses: acme.ops/get_order
    with: { order: X-2002 }
  - id: domestic
    uses: acme.ops/ship
    when: steps.order.output.country == "DE"
    with: { order: X-2002, carrier: parcel }
  - id: abroad
    uses: acme.ops/ship
    when: steps.order.output.country != "DE"
    with: { order: X-2002, carrier: freight }
  - id: report
    uses: acme.ops/note
    with:
      text: { $first: [{ $from: /steps/domestic/output/id }, { $from: /steps/abroad/output/id }] }
