/** Calls operations by name. Inputs are sent in the body, with every digit, and never appear in a URL. */
import type { Operations } from '../../../../../shared/sdk/typescript/src/operations';
import { request } from './client';

import type { Output } from './types';

export type Input<Name extends keyof Operations> = Operations[Name]['input'];

/** Only the field names are checked, because values can contain an `ExactNumber`. */
type Fields<Name extends keyof Operations> = { [Field in keyof Input<Name>]: unknown };

export function invoke<Name extends keyof Operations>(
  name: Name,
  input: Fields<Name>,
  signal?: AbortSignal,
): Promise<Output<Name>> {
  return request<Name>('POST', `/v1/${name}`, input, signal);
}

/** Follows `nextCursor`, and returns every page. */
export async function allPages<Name extends keyof Operations>(
  name: Name,
  input: Fields<Name>,
  signal?: AbortSignal,
): Promise<Output<Name>[]> {
  const pages: Output<Name>[] = [];
  let cursor: string | undefined;
  do {
    const page = await invoke(name, { ...input, cursor }, signal);
    pages.push(page);
    cursor = (page as { nextCursor?: string }).nextCursor;
  } while (cursor);
  return pages;
}
