/** The MCP clients that local users sign in to. Only `controlplane up` serves these endpoints. */
import { ApiError, request } from './client';

export interface ConsentPrompt {
  client: string;
  /** The host that serves the client's metadata document. */
  publisher: string | null;
  destination: string;
  isLocal: boolean;
  skill: string | null;
  /** The URL that reports a denial to the client. */
  denial: string;
  code: string;
  ticket: string;
}

export interface SignedInClient {
  id: string;
  client: string;
  destination: string;
  skill: string | null;
  refreshedAt: string;
}

const send = <T>(...args: Parameters<typeof request>) => request(...args) as Promise<unknown> as Promise<T>;

export const openPrompt = (query: string) => send<ConsentPrompt>('GET', `/oauth/consent${query}`);

/** Returns the URL that completes the sign-in. */
export const allowClient = async (query: string) =>
  (await send<{ redirect: string }>('POST', `/oauth/consent${query}`, { allow: true })).redirect;

/** Waits for `controlplane mcp --allow`, and returns the URL that completes the sign-in. */
export async function awaitCommand(ticket: string, signal: AbortSignal): Promise<string> {
  for (;;) {
    const { redirect } = await send<{ redirect: string | null }>(
      'GET',
      `/oauth/consent/${ticket}`,
      undefined,
      signal,
    );
    if (redirect) return redirect;
  }
}

/** The list is empty if an identity provider manages the user's sign-ins. */
export async function listClients(): Promise<SignedInClient[]> {
  try {
    return (await send<{ items: SignedInClient[] }>('GET', '/oauth/clients')).items;
  } catch (error) {
    if (error instanceof ApiError && [403, 404].includes(error.status)) return [];
    throw error;
  }
}

export const signOutClient = (id: string) => send<void>('DELETE', `/oauth/clients/${id}`);
