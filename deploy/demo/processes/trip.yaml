# trip.yaml
steps:
  - id: flight
    uses: acme.ops/book
    with: { kind: flight, city: Venice }
    compensate: { uses: acme.ops/cancel, with: { reference: { $from: /steps/flight/output/id } } }
  - id: hotel
    uses: acme.ops/book
    needs: [flight]
    with: { kind: hotel, city: Venice }
    compensate: { uses: acme.ops/cancel, with: { reference: { $from: /steps/hotel/output/id } } }
  - id: car
    uses: acme.ops/book
    needs: [hotel]
    with: { kind: car, city: Venice }
