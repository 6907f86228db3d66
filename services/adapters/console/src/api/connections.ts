/** The remote tools that are connected in the console. The gateway serves these endpoints. */
import { ApiError, request } from './client';
import type { ActionSummary } from './types';

export interface Connection {
  name: string;
  /** Null if the gateway cannot decrypt the connection. */
  origin: string | null;
  skills: string[];
}

export interface ConnectionRequest {
  name: string;
  url: string;
  headerName?: string | undefined;
  headerValue?: string | undefined;
  document?: string | undefined;
  documentUrl?: string | undefined;
}

export interface ConnectionPreview {
  digest: string;
  changesTrust: boolean;
  tools: (Pick<ActionSummary, 'effect' | 'risk'> & { name: string; description: string | null })[];
  notes: string[];
}

type Changed = { position: string | undefined };

const send = <T>(method: string, path: string, body?: object) =>
  request(method, path, body) as Promise<unknown> as Promise<T>;

/** Returns `undefined` if this installation cannot host connections. */
export async function listConnections(): Promise<Connection[] | undefined> {
  try {
    return (await send<{ items: Connection[] }>('GET', '/connections')).items;
  } catch (error) {
    if (error instanceof ApiError && [403, 404].includes(error.status)) return undefined;
    throw error;
  }
}

export const previewConnection = (connection: ConnectionRequest) =>
  send<ConnectionPreview>('POST', '/connection-previews', connection);

export const addConnection = (connection: ConnectionRequest, reviewed: string, loweringReason?: string) =>
  send<Changed>('POST', '/connections', { ...connection, reviewed, loweringReason });

export const removeConnection = (name: string) => send<Changed>('DELETE', `/connections/${name}`);
