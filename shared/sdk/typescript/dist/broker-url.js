/** Separates a broker's addresses from the credentials in them. */
import { unescape as decode } from 'node:querystring';
/** A password can contain a comma, so only a scheme starts the next URL. */
const NEXT_URL = /,\s*(?=[a-z]*:\/\/)/i;
const CREDENTIALS = /^([a-z]*:\/\/)?(.*)@(.*)$/is;
/** Parses comma-separated URLs. The first credentials apply to every address. */
export function parseBrokerUrl(text) {
    const servers = [];
    let credentials = '';
    for (const url of text.trim().split(NEXT_URL)) {
        const [, scheme = '', secret = '', hosts = url] = CREDENTIALS.exec(url) ?? [];
        credentials ||= secret;
        servers.push(...`${scheme}${hosts}`.split(',').map((address) => address.trim()));
    }
    if (!credentials)
        return { servers };
    const colon = credentials.indexOf(':');
    if (colon < 0)
        return { servers, login: { token: decode(credentials) } };
    return {
        servers,
        login: { user: decode(credentials.slice(0, colon)), pass: decode(credentials.slice(colon + 1)) },
    };
}
