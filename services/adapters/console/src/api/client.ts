import { saveFile } from '../save-file';
import { Store } from '../store';
import { type Json, parseJson, stringifyJson } from './json';
import type { Finding, Me, Operation, Output } from './types';
import { sessionHeaders } from './workspace';

/** A request that was rejected or got no response. `code` is stable; `UNREACHABLE` means no response. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    readonly title: string,
    readonly detail: string,
    readonly findings: Finding[] = [],
  ) {
    super(detail || title);
  }
}

/** Whether the last request got a response. */
export const reachable = new Store(true);

/** The server clock minus the browser clock, in milliseconds. */
export const clockSkew = new Store(0);

/** The signed-in principal: `undefined` while loading, and `null` when signed out. */
export const me = new Store<Me | null | undefined>(undefined);

export const may = (grant: string) => me.value?.grants.includes(grant) ?? false;

/** Whether the user has a grant, at least for their own executions and schedules. */
export const mayOwn = (grant: string) => may(grant) || may(`${grant}.own`);

/** Whether the user can see waiting requests: all of them, or those that the user decides. */
export const mayReview = () => may('execution.read') || may('execution.approve');

/** Whether the user has a grant for the work of one requester. */
export const mayFor = (grant: string, requester: { id: string; via?: string } | undefined) =>
  may(grant) || (mayOwn(grant) && [requester?.id, requester?.via].includes(me.value?.id));

/** The longest `Retry-After` delay that the client waits for. */
const MAX_RETRY_AFTER_SECONDS = 30;

type Query = Record<string, string | number | boolean | string[] | null | undefined>;

export function address(path: string, query: Query = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === null || value === undefined || value === '') continue;
    for (const one of Array.isArray(value) ? value : [value]) search.append(name, String(one));
  }
  const text = search.toString();
  return text ? `${path}?${text}` : path;
}

/** Sends a query. `Name` is the operation that `path` serves, and determines the response type. */
export function get<Name extends Operation>(
  path: string,
  query?: Query,
  signal?: AbortSignal,
): Promise<Output<Name>> {
  return request<Name>('GET', address(path, query), undefined, signal);
}

/** Sends a command. Requests with the same idempotency `key` are executed once. */
export function post<Name extends Operation>(
  path: string,
  body: object,
  key?: string,
): Promise<Output<Name>> {
  return request<Name>('POST', path, body, undefined, key);
}

/** Returns a UUID. `crypto.randomUUID` is available only in secure contexts. */
export function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  const text = [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${text.slice(0, 8)}-${text.slice(8, 12)}-4${text.slice(13, 16)}-a${text.slice(17, 20)}-${text.slice(20)}`;
}

export async function request<Name extends Operation>(
  method: string,
  path: string,
  /** An object, or serialized JSON. */
  body?: object | string,
  signal?: AbortSignal,
  key?: string,
): Promise<Output<Name>> {
  const text = await requestText(method, path, body, signal, key);
  return (text ? parseJson(text) : undefined) as Output<Name>;
}

/** Saves a response to a file, byte for byte. */
export async function download(path: string, name: string) {
  saveFile(name, await requestText('GET', path), 'application/json');
}

async function requestText(
  method: string,
  path: string,
  body?: object | string,
  signal?: AbortSignal,
  key?: string,
): Promise<string> {
  const headers: Record<string, string> = { Accept: 'application/json', ...sessionHeaders() };
  if (method !== 'GET') headers['X-Control-Plane-Console'] = '1';
  if (body) headers['Content-Type'] = 'application/json';
  if (key) headers['Idempotency-Key'] = key;
  const options: RequestInit = { method, headers, credentials: 'same-origin' };
  if (body) options.body = typeof body === 'string' ? body : stringifyJson(body);
  if (signal) options.signal = signal;
  for (;;) {
    const response = await fetchResponse(path, options);
    // A rate-limited request was not executed, so it is safe to retry.
    const wait = Number(response.headers.get('Retry-After') ?? 1);
    if (response.status === 429 && wait <= MAX_RETRY_AFTER_SECONDS) {
      await new Promise((resolve) => setTimeout(resolve, wait * 1000));
      signal?.throwIfAborted();
      continue;
    }
    const text = await response.text();
    if (response.ok) return text;
    const apiError = parseError(response.status, text);
    if (response.status === 401 && path !== '/session') me.set(null);
    throw apiError;
  }
}

async function fetchResponse(path: string, options: RequestInit): Promise<Response> {
  let response: Response;
  try {
    response = await fetch(path, options);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    reachable.set(false);
    throw new ApiError(0, 'UNREACHABLE', 'The control plane is unreachable', '');
  }
  reachable.set(![502, 503].includes(response.status));
  const date = Date.parse(response.headers.get('Date') ?? '');
  // The header has a resolution of one second, so small differences are noise.
  const skew = date - Date.now();
  if (!Number.isNaN(skew)) clockSkew.set(Math.abs(skew) > 2000 ? skew : 0);
  return response;
}

function parseError(status: number, text: string): ApiError {
  let fields: Record<string, Json> = {};
  try {
    fields = (parseJson(text) ?? {}) as Record<string, Json>;
  } catch {
    // Proxies respond with HTML.
  }
  const { code, title, detail, findings } = fields;
  return new ApiError(
    status,
    typeof code === 'string' ? code : `HTTP_${status}`,
    typeof title === 'string' ? title : `the server returned HTTP ${status}`,
    typeof detail === 'string' ? detail : '',
    (findings ?? []) as unknown as Finding[],
  );
}

/** Returns the message to display for an error. */
export function errorMessage(error: unknown): string {
  if (error instanceof ApiError) return error.detail ? `${error.title}: ${error.detail}` : error.title;
  return error instanceof Error ? error.message : String(error);
}
