openapi: 3.1.0
info: { title: Notes, version: 1.0.0, description: notes that people keep }
paths:
  /notes/{number}:
    get:
      operationId: readNote
      summary: reads a note
      parameters:
        - { name: number, in: path, required: true, schema: { type: integer, minimum: 0 } }
      responses:
        "200":
          description: the note
          content: { application/json: { schema: { $ref: "#/components/schemas/Note" } } }
  /notes:
    post:
      operationId: writeNote
      summary: writes a note down
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/Note" } } }
      responses:
        "201":
          description: the note
          content: { application/json: { schema: { $ref: "#/components/schemas/Note" } } }
components:
  schemas:
    Note:
      type: object
      properties: { text: { type: string, minLength: 1 } }
      required: [text]
