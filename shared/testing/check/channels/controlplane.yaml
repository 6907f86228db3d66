tools:
  walk.bank: { imported: bank.skill.json }
  shop:
    openapi: shop.yaml
    url: STAND_IN/shop
    overrides:
      customer: { labels: [personal] }
      refund: { amount: { defaultCurrency: EUR }, timeoutMs: 20000 }
  notes: { openapi: shop.yaml, url: STAND_IN/shop, personal: { header: X-Key } }
rules:
  - deny: shop/order
    when: { id: closed }
    reason: This order is closed.
  - allow: [shop/book, shop/release]
  - ask: shop/refund
    approvers: [finance]
budgets:
  refunds: { tools: shop/refund, limit: 100 EUR per day }
teams:
  finance: [colleague, controller]
  legal: [controller]
channels:
  slack:
    kind: slack
    secret: ${file:secret}
    token: ${file:token}
    apiUrl: STAND_IN
    approvals: { finance: C9 }
    users: { U1: requester, U2: colleague, U3: leaver }
    commands: &commands
      - { match: "order {id}", call: shop/order }
      - { match: "customer {id}", call: shop/customer }
      - { match: "find {id:text}", call: shop/order, reply: "It is {body.found}", public: true }
      - { match: "touch {id}", call: shop/order, reply: false }
      - { match: "note {id}", call: notes/order }
      - { match: "book {id}", playbook: book }
      - { match: "misquote {id}", playbook: misquote }
      - { match: "start {id}", playbook: start }
      - { match: "list {id}", playbook: list }
      - { match: "batch {id}", playbook: batch }
      - match: refund {order} {amount:number}
        call: shop/refund
        with: { body: { order: "{order}", amount: "{amount}" } }
  socket:
    kind: slack
    appToken: ${file:token}
    approvals: { legal: C7, "*": C8 }
    token: ${file:token}
    apiUrl: STAND_IN
    users: { U1: requester }
    commands: *commands
  github:
    kind: github
    secret: ${file:secret}
    token: ${file:token}
    apiUrl: STAND_IN
    users: { "1": requester }
    commands: *commands
  telegram:
    kind: telegram
    secret: ${file:secret}
    token: ${file:token}
    apiUrl: STAND_IN
    users: { "1": requester }
    guest: visitor
    commands:
      - { match: "order {id}", call: shop/order, guests: true }
      - { match: me, call: shop/order, with: { id: "{sender}" }, guests: true }
      - { match: "customer {id}", call: shop/customer }
  whatsapp:
    kind: whatsapp
    secret: ${file:secret}
    token: ${file:token}
    verifyToken: ${file:token}
    apiUrl: STAND_IN
    users: { "+15555550100": requester, US.1349120865: requester }
    commands: *commands
  twilio:
    kind: twilio
    token: ${file:token}
    url: https://plane.example/channels/twilio
    apiUrl: STAND_IN
    users: { "+15555550100": requester }
    commands: *commands
  billing:
    kind: webhook
    secret: ${WEBHOOK_SECRET}
    apiUrl: STAND_IN/replies
    commands:
      - { match: order.placed, call: shop/order, with: { id: "{data.order}" }, trusted: [data.order] }
      - { match: invoice.sent, playbook: await-payment, key: "{data.invoice}", with: { invoice: "{data.invoice}" } }
      - { match: invoice.paid, signal: paid, execution: "{data.execution}" }
      - { match: invoice.settled, signal: paid, key: "{data.invoice}" }
      - { match: invoice.noted, signal: noted, key: "{data.invoice}", with: { email: "{data.email}" } }
