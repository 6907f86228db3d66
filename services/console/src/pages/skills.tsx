import { useMemo } from 'preact/hooks';
import { get } from '../api/client';
import { type Json, type JsonObject, printJson } from '../api/json';
import type { ActionSummary, Output, SkillSummary, UntrustedSkill } from '../api/types';
import { sentenceCase } from '../model/labels';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { Risk } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { Message, UntrustedText } from '../parts/untrusted-text';
import { Raw } from '../parts/value';
import { setQuery, useLocation, withQuery } from '../router';

const EFFECTS: Record<ActionSummary['effect'], string> = {
  read: 'read-only',
  write: 'writes data',
  external: 'external effect',
  money: 'moves money',
  irreversible: 'irreversible',
};

/** Fetches every page. The catalog is small, and search needs all of it. */
async function all<Name extends 'skill.list' | 'action.list'>(
  path: string,
  query: Record<string, boolean | null>,
  signal: AbortSignal,
): Promise<Output<Name>[]> {
  const pages: Output<Name>[] = [];
  let cursor: string | null | undefined = null;
  do {
    const page: Output<Name> = await get<Name>(path, { ...query, limit: 200, cursor }, signal);
    pages.push(page);
    cursor = page.nextCursor;
  } while (cursor);
  return pages;
}

export function Skills() {
  const url = useLocation();
  const search = url.searchParams.get('text') ?? '';
  const { value, error, isLoading, reload } = useLoad('skills', async (signal) => {
    const [skills, actions] = await Promise.all([
      all<'skill.list'>('/v1/skills', { includeDisabled: true }, signal),
      all<'action.list'>('/v1/actions', {}, signal),
    ]);
    return {
      skills: skills.flatMap(({ items }) => items),
      actions: actions.flatMap(({ items }) => items),
      untrusted: skills.flatMap((page) => page.untrusted ?? []),
    };
  });
  const shown = useMemo(() => {
    const { skills = [], actions = [] } = value ?? {};
    const wanted = search.toLowerCase();
    const keys = [...new Set([...skills, ...actions].map((one) => one.skillKey))].sort();
    return keys.flatMap((key) => {
      const own = actions.filter((action) => action.skillKey === key);
      const matching = own.filter(({ uses, description, labels }) =>
        `${uses} ${description} ${labels.join(' ')}`.toLowerCase().includes(wanted),
      );
      if (matching.length === 0 && !key.includes(wanted)) return [];
      return [{ key, versions: skills.filter((skill) => skill.skillKey === key), actions: matching }];
    });
  }, [value, search]);
  const chosen = url.searchParams.get('action');
  const untrusted = (key: string) => value?.untrusted.filter((skill) => skill.skillKey === key) ?? [];
  const isDenied = ({ skillKey, version }: ActionSummary) =>
    untrusted(skillKey).some((skill) => skill.isDenied && skill.version === version);
  return (
    <>
      <div class="page-head">
        <h1>Skills</h1>
        <search class="search">
          <input
            type="search"
            placeholder="Search actions"
            aria-label="Search actions"
            value={search}
            onInput={(event) => setQuery({ text: event.currentTarget.value })}
          />
        </search>
      </div>
      {error !== undefined && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton />}
      {value && shown.length === 0 && (
        <EmptyState title={search ? 'No matching actions' : 'No skills installed'}>
          {!search && (
            <>
              An administrator can install skills with <code>controlplane skill install</code>.
            </>
          )}
        </EmptyState>
      )}
      {shown.map(({ key, versions, actions }) => (
        <section key={key} class="skill">
          <header>
            <h2>{key}</h2>
            {versions.map((version) => (
              <span
                key={`${version.version} ${version.manifestDigest}`}
                class={`version version-${version.status}`}
              >
                {version.version}
                {version.status !== 'installed' && ` ${version.status}`}
              </span>
            ))}
            <Publisher
              skill={versions.find(({ status }) => status === 'installed')}
              isTrusted={untrusted(key).length === 0}
            />
          </header>
          {untrusted(key).map((skill) => (
            <TrustWarning key={`${skill.version} ${skill.isShared}`} skill={skill} />
          ))}
          <ul>
            {actions.map((action) => (
              <li key={action.uses} class={chosen === action.uses ? 'open' : undefined} data-row>
                <a
                  href={withQuery(url, { action: chosen === action.uses ? null : action.uses })}
                  aria-expanded={chosen === action.uses}
                >
                  <b>{action.action}</b>
                  <span class="action-about">
                    {action.description && <UntrustedText text={action.description} />}
                  </span>
                  <span class={`effect effect-${action.effect}`}>
                    {EFFECTS[action.effect] ?? action.effect}
                  </span>
                  <Risk tier={action.risk} isShort />
                  <Availability isDenied={isDenied(action)} isServed={action.isServed} />
                </a>
                {chosen === action.uses && (
                  <div class="schemas">
                    <Schema title="Inputs" schema={action.input} />
                    <Schema title="Output" schema={action.output} />
                  </div>
                )}
              </li>
            ))}
          </ul>
        </section>
      ))}
    </>
  );
}

function Availability({ isDenied, isServed }: { isDenied: boolean; isServed: ActionSummary['isServed'] }) {
  if (isDenied) return <span class="served served-not">denied</span>;
  if (isServed === false) return <span class="served served-not">no worker</span>;
  return <span class="served">{isServed && 'available'}</span>;
}

function TrustWarning({ skill }: { skill: UntrustedSkill }) {
  return (
    <p class="note note-failed">
      <b>
        {skill.isShared ? 'Shared version' : 'Version'} {skill.version} is not trusted:
      </b>{' '}
      <Message text={`${skill.message}. ${sentenceCase(skill.advice)}`} />
    </p>
  );
}

function Publisher({ skill, isTrusted }: { skill: SkillSummary | undefined; isTrusted: boolean }) {
  if (!skill) return null;
  return (
    <p>
      {skill.publisher && (
        <>
          by <b>{skill.publisher}</b>
          {skill.verified && isTrusted && ', signature verified'}
        </>
      )}
      {skill.installedAt && (
        <>
          , installed <Timestamp at={skill.installedAt} />
        </>
      )}
    </p>
  );
}

/** Displays a JSON Schema as a table of its fields, with the full schema below. */
function Schema({ title, schema }: { title: string; schema: Json }) {
  const { properties, required } = (schema ?? {}) as JsonObject;
  const names = Object.entries((properties ?? {}) as JsonObject);
  return (
    <section>
      <h3>{title}</h3>
      {names.length > 0 ? (
        <dl class="schema">
          {names.map(([name, field]) => (
            <div key={name}>
              <dt>
                {name}
                {!(required as Json[] | undefined)?.includes(name) && <small> optional</small>}
              </dt>
              <dd>{kindOf(field as JsonObject)}</dd>
            </div>
          ))}
        </dl>
      ) : (
        <p class="quiet">The schema defines no fields.</p>
      )}
      <details>
        <summary>JSON Schema</summary>
        <Raw value={schema} />
      </details>
    </section>
  );
}

function kindOf(field: JsonObject): string {
  const { type, description, $ref, items, ...rest } = field;
  const kind = Array.isArray(type) ? type.join(' or ') : String(type ?? $ref ?? 'any');
  const rules = Object.entries(rest)
    .filter(([name]) => !['properties', 'required', 'additionalProperties', 'title'].includes(name))
    .map(([name, value]) => `${name} ${printJson(value).replace(/\s+/g, ' ')}`);
  const of = (items as JsonObject | undefined)?.type;
  return [of ? `${kind} of ${String(of)}` : kind, ...rules, description].filter(Boolean).join(', ');
}
