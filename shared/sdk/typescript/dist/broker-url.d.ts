/** Separates a broker's addresses from the credentials in them. */
export interface BrokerUrl {
    servers: string[];
    login?: {
        user: string;
        pass: string;
    } | {
        token: string;
    };
}
/** Parses comma-separated URLs. The first credentials apply to every address. */
export declare function parseBrokerUrl(text: string): BrokerUrl;
