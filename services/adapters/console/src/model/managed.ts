/** What a project file manages in a workspace, as the active policy records it. The console does not change it. */
import { type Json, stringifyJson } from '../api/json';
import type { Bundle } from '../api/types';
import type { Rule } from './rules';

export const PROJECT_FILE = 'controlplane.yaml';

type Budgets = Record<string, { tools: string | string[] }>;

interface ProjectRecord {
  file?: string;
  declared?: { rules?: Rule[]; budgets?: Budgets; teams?: Record<string, string[]> };
  tools?: Record<string, { skills: string[] }>;
  principals?: string[];
  notifications?: Record<string, string>;
  generated?: string[];
  written?: string[];
}

export interface Managed {
  file: string;
  rules: Rule[];
  budgets: Budgets;
  teams: string[];
  skills: string[];
  principals: string[];
  destinations: string[];
  /** The JSON pointers to the parts of the policy. */
  pointers: string[];
}

export function managedBy(bundle: Bundle | undefined): Managed {
  const record = (bundle?.project ?? {}) as ProjectRecord;
  return {
    file: record.file ?? PROJECT_FILE,
    rules: record.declared?.rules ?? [],
    budgets: record.declared?.budgets ?? {},
    teams: Object.keys(record.declared?.teams ?? {}),
    skills: Object.values(record.tools ?? {}).flatMap(({ skills }) => skills),
    principals: record.principals ?? [],
    destinations: Object.keys(record.notifications ?? {}),
    pointers: [...(record.generated ?? []), ...(record.written ?? [])],
  };
}

/** Whether a draft differs from the active policy in a part that the project file manages. */
export function changesManaged(active: Bundle, draft: Bundle): boolean {
  if (!active.project) return false;
  const pointers = [...managedBy(active).pointers, '/project'];
  return pointers.some((pointer) => textAt(active, pointer) !== textAt(draft, pointer));
}

function textAt(bundle: Bundle, pointer: string): string {
  let value = bundle as Json | undefined;
  for (const token of pointer.split('/').slice(1)) {
    value = (value as Record<string, Json> | undefined)?.[token.replaceAll('~1', '/').replaceAll('~0', '~')];
  }
  return stringifyJson(value ?? null);
}
