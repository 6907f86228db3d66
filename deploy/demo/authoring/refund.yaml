steps:
  - id: order
    uses: support.orders/lookup
    with: { orderId: "1001" }
  - id: refund
    uses: support.refunds/refund
    when: steps.order.output.status == "delivered"
    with:
      orderId: "1001"
      amountMinor: { $from: /steps/order/output/paidMinor }
      currency: { $from: /steps/order/output/currency }
      reason: damaged
  - id: replace
    uses: support.orders/reserve
    when: steps.order.output.status != "delivered"
    with: { orderId: "1001" }
    compensate:
      uses: support.orders/release
      with: { reservationId: { $from: /steps/replace/output/reservationId } }
