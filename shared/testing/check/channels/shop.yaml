openapi: 3.0.3
info: { title: Shop, version: "1" }
paths:
  /orders/{id}:
    get:
      operationId: order
      parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
      responses:
        "200":
          description: An order
          content:
            application/json:
              schema: { type: object, properties: { hint: { type: string, format: password } } }
  /customers/{id}:
    get:
      operationId: customer
      parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
      responses: { "200": { description: A customer } }
  /bookings/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
    put:
      operationId: book
      responses: { "200": { description: The booking } }
    post:
      operationId: release
      responses: { "200": { description: The released booking } }
  /refunds:
    post:
      operationId: refund
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [order, amount]
              properties: { order: { type: string }, amount: { type: number } }
      responses: { "200": { description: The refund } }
