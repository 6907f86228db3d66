// An OAuth server with dynamic registration, rotating refresh tokens and token exchange. It accepts any user name, and
// revokes a whole grant if a refresh token is used twice.

import Provider, { errors, type KoaContextWithOIDC, type ResourceServer } from "oidc-provider";

const TOKEN_EXCHANGE = "urn:ietf:params:oauth:grant-type:token-exchange";

export interface Issuer {
  provider: Provider;
  /** Every access token and refresh token that was issued. */
  tokens: string[];
  /** The type of each successful token request. */
  grants: string[];
  /** The reason for each failed one. */
  failures: string[];
}

export function createIssuer(url: string, resource: string): Issuer {
  const resourceServer: ResourceServer = { scope: "notes", audience: resource, accessTokenFormat: "opaque" };
  const provider = new Provider(url, {
    clients: [
      {
        client_id: "company",
        client_secret: "company-secret",
        application_type: "native",
        redirect_uris: ["http://127.0.0.1/callback", "http://127.0.0.1/accounts"],
        grant_types: ["authorization_code", "refresh_token", TOKEN_EXCHANGE],
      },
    ],
    claims: { email: ["email"] },
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: `${id}@example.com` }) }),
    rotateRefreshToken: true,
    features: {
      registration: { enabled: true },
      revocation: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_, indicator) => {
          if (indicator !== resource) throw new errors.InvalidTarget();
          return resourceServer;
        },
      },
    },
  });

  async function exchange(context: KoaContextWithOIDC, next: () => Promise<void>): Promise<void> {
    const { params, client } = context.oidc;
    const subject = await provider.AccessToken.find(String(params?.subject_token));
    if (!subject || !client) throw new errors.InvalidRequest("invalid subject token");
    if (params?.audience !== "notes") throw new errors.InvalidTarget();
    const { accountId, grantId } = subject;
    const token = new provider.AccessToken({ accountId, grantId, client, resourceServer, gty: TOKEN_EXCHANGE, scope: "notes" });
    context.body = {
      access_token: await token.save(),
      issued_token_type: "urn:ietf:params:oauth:token-type:access_token",
      token_type: "Bearer",
      expires_in: token.expiration,
    };
    await next();
  }
  provider.registerGrantType(TOKEN_EXCHANGE, exchange, ["subject_token", "subject_token_type", "audience"]);

  const issuer: Issuer = { provider, tokens: [], grants: [], failures: [] };
  provider.on("access_token.saved", (token) => issuer.tokens.push(token.jti));
  provider.on("refresh_token.saved", (token) => issuer.tokens.push(token.jti));
  provider.on("grant.success", (context) => issuer.grants.push(String(context.oidc.params?.grant_type)));
  provider.on("grant.error", (_, error) => issuer.failures.push(error.error_detail ?? error.message));
  return issuer;
}
