import { Store } from '../store';
import { type Json, parseJson } from './json';
import type { Finding, Me } from './types';

/** A request that was refused or got no answer. `code` is stable; `UNREACHABLE` means no answer. */
export class Problem extends Error {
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

/** Whether the last request got an answer. */
export const reachable = new Store(true);

/** The difference between the clock of the server and that of the browser, in milliseconds. */
export const clockSkew = new Store(0);

/** Who is signed in: `undefined` until it is known, and `null` if nobody is. */
export const me = new Store<Me | null | undefined>(undefined);

export const may = (grant: string) => me.value?.grants.includes(grant) ?? false;

/** The longest wait for a server that asks for patience. */
const PATIENCE_SECONDS = 30;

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

export function get<T>(path: string, query?: Query, signal?: AbortSignal): Promise<T> {
  return request<T>('GET', address(path, query), undefined, signal);
}

/** Sends a command. The same request under the same `key` is carried out once. */
export function post<T>(path: string, body: object, key?: string): Promise<T> {
  return request<T>('POST', path, body, undefined, key);
}

/** A UUID. Browsers make them by themselves only for encrypted pages. */
export function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  const text = [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${text.slice(0, 8)}-${text.slice(8, 12)}-4${text.slice(13, 16)}-a${text.slice(17, 20)}-${text.slice(20)}`;
}

export async function request<T>(
  method: string,
  path: string,
  /** An object, or JSON that is written already. */
  body?: object | string,
  signal?: AbortSignal,
  key?: string,
): Promise<T> {
  const text = await textOf(method, path, body, signal, key);
  return (text ? parseJson(text) : undefined) as T;
}

/** Saves an answer as a file, byte for byte. */
export async function download(path: string, name: string) {
  const url = URL.createObjectURL(new Blob([await textOf('GET', path)], { type: 'application/json' }));
  const anchor = document.createElement('a');
  anchor.href = url;
  anchor.download = name;
  anchor.click();
  URL.revokeObjectURL(url);
}

async function textOf(
  method: string,
  path: string,
  body?: object | string,
  signal?: AbortSignal,
  key?: string,
): Promise<string> {
  const headers: Record<string, string> = { Accept: 'application/json' };
  if (method !== 'GET') headers['X-Control-Plane-Console'] = '1';
  if (body) headers['Content-Type'] = 'application/json';
  if (key) headers['Idempotency-Key'] = key;
  const options: RequestInit = { method, headers, credentials: 'same-origin' };
  if (body) options.body = typeof body === 'string' ? body : JSON.stringify(body);
  if (signal) options.signal = signal;
  for (;;) {
    const response = await answered(path, options);
    // A request that came too early was not carried out, so it can be sent again.
    const wait = Number(response.headers.get('Retry-After') ?? 1);
    if (response.status === 429 && wait <= PATIENCE_SECONDS) {
      await new Promise((resolve) => setTimeout(resolve, wait * 1000));
      signal?.throwIfAborted();
      continue;
    }
    const text = await response.text();
    if (response.ok) return text;
    const problem = problemOf(response.status, text);
    if (response.status === 401 && path !== '/session') me.set(null);
    throw problem;
  }
}

async function answered(path: string, options: RequestInit): Promise<Response> {
  let response: Response;
  try {
    response = await fetch(path, options);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    reachable.set(false);
    throw new Problem(0, 'UNREACHABLE', 'The control plane does not answer', '');
  }
  reachable.set(![502, 503].includes(response.status));
  const date = Date.parse(response.headers.get('Date') ?? '');
  // The header counts whole seconds, so smaller differences say nothing.
  const skew = date - Date.now();
  if (!Number.isNaN(skew)) clockSkew.set(Math.abs(skew) > 2000 ? skew : 0);
  return response;
}

function problemOf(status: number, text: string): Problem {
  let members: Record<string, Json> = {};
  try {
    members = (parseJson(text) ?? {}) as Record<string, Json>;
  } catch {
    // Proxies answer in HTML.
  }
  const { code, title, detail, findings } = members;
  return new Problem(
    status,
    typeof code === 'string' ? code : `HTTP_${status}`,
    typeof title === 'string' ? title : `the server answered ${status}`,
    typeof detail === 'string' ? detail : '',
    (findings ?? []) as unknown as Finding[],
  );
}

/** What to say of a failure. */
export function wordsOf(error: unknown): string {
  if (error instanceof Problem) return error.detail ? `${error.title}: ${error.detail}` : error.title;
  return error instanceof Error ? error.message : String(error);
}
