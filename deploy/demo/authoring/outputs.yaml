order:
  orderId: "1001"
  item: kettle
  status: delivered
  currency: EUR
  paidMinor: 4900
  refundedMinor: 0
  customer: { id: c-1, name: Customer, email: customer@example.com }
