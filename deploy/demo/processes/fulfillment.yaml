# fulfillment.yaml
steps:
  - id: order
    uses: acme.ops/get_order
    with: { order: A-1001 }
  - id: reserve
    uses: acme.ops/reserve
    forEach: { $from: /steps/order/output/lines }
    maxItems: 50
    maxParallel: 1
    when: item.quantity > 0
    with: { sku: { $item: /sku }, quantity: { $item: /quantity } }
    compensate: { uses: acme.ops/cancel, with: { reference: { $from: /steps/reserve/output/id } } }
  - id: ship
    uses: acme.ops/ship
    needs: [reserve]
    with: { order: A-1001, carrier: parcel }
