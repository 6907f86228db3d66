skills: [../skills]
cases:
  - name: a lookup runs automatically
    uses: support.orders/lookup
    with: { orderId: "1001" }
    expect: autonomous

  - name: a large refund needs two approvers from finance
    uses: support.refunds/refund
    with: { orderId: "1001", amountMinor: 90000, currency: EUR, reason: damaged }
    expect: assist
    quorum: 2
    approvers: [grant:finance]

  - name: the sixth refund of 100 EUR in a day needs approval
    before:
      - uses: support.refunds/refund
        with: &refund { orderId: "1001", amountMinor: 10000, currency: EUR, reason: damaged }
        times: 5
    uses: support.refunds/refund
    with: *refund
    expect: assist

  - name: the budget resets on the next day
    before:
      - { uses: support.refunds/refund, with: *refund, times: 6, at: "2030-03-04T23:00:00Z" }
    at: "2030-03-05T01:00:00Z"
    uses: support.refunds/refund
    with: *refund
    expect: autonomous
    rules: [refunds-of-500-a-day-run-automatically]

  - name: nobody can delete an account
    uses: support.accounts/delete
    with: { customerId: c-1, reason: requested }
    expect: blocked

  - name: an order that has not arrived is replaced, not refunded
    draftFile: refund.yaml
    outputs:
      order:
        { orderId: "1001", item: kettle, status: shipped, currency: EUR, paidMinor: 4900, refundedMinor: 0,
          customer: { id: c-1, name: Customer, email: customer@example.com } }
    expect: autonomous
    steps: { refund: skipped, replace: autonomous }
