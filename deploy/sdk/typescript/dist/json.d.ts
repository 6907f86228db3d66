/** JSON in which integers keep every digit. One that a `number` would round is a `bigint`. */
export declare function parseExact(text: string): unknown;
export declare function stringifyExact(value: unknown): string;
