/** JSON with exact integers. An integer that a `number` would round is represented as a `bigint`. */
export declare function parseExact(text: string): unknown;
export declare function stringifyExact(value: unknown): string;
