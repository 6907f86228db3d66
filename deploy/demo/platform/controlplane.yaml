tools:
  bank: { functions: ./bank }
rules:
  - allow: bank/refund
    amount: up to 50 EUR
  - ask: bank/refund
    approvers: [finance]
teams:
  finance: [ann]
