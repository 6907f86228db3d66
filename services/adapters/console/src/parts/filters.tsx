import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Filter } from '../api/activity';
import { listSkills } from '../api/catalog';
import { get } from '../api/client';
import type { Status } from '../api/types';
import { type CallOutcome, OUTCOME_TONES } from '../model/call';
import { PERIODS } from '../model/period';
import { setQuery, withQuery } from '../router';
import { useLoad, useThrottled } from './load';
import { StatusIcon } from './status-icon';
import { serverNow } from './time';

interface View {
  key: string;
  name: string;
  outcome: CallOutcome;
  filter: Filter;
  /** Whether the view is offered only while it has calls. */
  isRare?: boolean;
}

const statuses = (...names: Status[]) => ({ statuses: names });

/** The executions that ended with one of these codes. An unknown outcome takes precedence over all of them. */
const endedWith = (...errorCode: string[]) => ({ errorCode, mayHaveBeenDone: 'false' });

const FAILURES = [
  'STEP_FAILED',
  'SKILL_UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'HISTORY_FULL',
  'AGGREGATE_CORRUPT',
];
const IN_PROGRESS = statuses(
  'received',
  'awaiting_draft',
  'drafted',
  'compiled',
  'verified',
  'running',
  'stopping',
);
/** A preview completes too, but runs nothing. */
const DONE = { ...statuses('completed'), mode: ['autonomous', 'assist'] };

/** The outcomes that users can filter by. `key` is the value of the `state` parameter. */
export const VIEWS: View[] = [
  { key: 'waiting', name: 'Waiting for approval', outcome: 'waiting', filter: { waitingFor: 'approval' } },
  { key: 'active', name: 'In progress', outcome: 'running', filter: IN_PROGRESS },
  { key: 'completed', name: 'Done', outcome: 'done', filter: DONE },
  { key: 'rejected', name: 'Rejected', outcome: 'rejected', filter: endedWith('APPROVAL_REJECTED') },
  {
    key: 'refused',
    name: 'Denied by a rule',
    outcome: 'denied',
    filter: endedWith('POLICY_BLOCKED', 'policy'),
  },
  { key: 'failed', name: 'Failed', outcome: 'failed', filter: endedWith(...FAILURES) },
  { key: 'unknown', name: 'Outcome unknown', outcome: 'unknown', filter: { mayHaveBeenDone: 'true' } },
  {
    key: 'expired',
    name: 'Expired',
    outcome: 'expired',
    filter: endedWith('APPROVAL_EXPIRED'),
    isRare: true,
  },
  { key: 'cancelled', name: 'Cancelled', outcome: 'cancelled', filter: endedWith('CANCELLED'), isRare: true },
  {
    key: 'unconfirmed',
    name: 'Not confirmed',
    outcome: 'not_run',
    filter: endedWith('NOT_CONFIRMED'),
    isRare: true,
  },
  {
    key: 'invalid',
    name: 'Invalid',
    outcome: 'not_run',
    filter: endedWith('compile', 'draft_timeout'),
    isRare: true,
  },
  { key: 'held', name: 'On hold', outcome: 'held', filter: { waitingFor: 'hold' }, isRare: true },
  { key: 'paused', name: 'Paused', outcome: 'held', filter: statuses('paused'), isRare: true },
  {
    key: 'queued',
    name: 'Queued',
    outcome: 'running',
    filter: { waitingFor: ['capacity', 'backup'] },
    isRare: true,
  },
];

const COUNT_MS = 3000;

export function filterOf(url: URL): Filter {
  const param = (name: string) => url.searchParams.get(name);
  return {
    search: param('text'),
    segment: param('segment'),
    actorId: param('by'),
    riskTier: param('risk'),
    skillKey: param('skill'),
    scheduleId: param('schedule'),
    createdFrom: param('from'),
    createdTo: param('to'),
    ...PERIODS.get(param('since') ?? '')?.range(new Date(serverNow())),
  };
}

/** The API filters by the server or skill that provides a tool, so only those are offered. */
function ToolFilter({ selected }: { selected: string }) {
  const { value: skills = [] } = useLoad('skills', listSkills);
  const keys = [...new Set([...skills.map(({ skillKey }) => skillKey), selected])].filter(Boolean);
  if (keys.length === 0) return null;
  return (
    <select
      class="filter"
      aria-label="Tools"
      value={selected}
      onChange={(event) => setQuery({ skill: event.currentTarget.value || null })}
    >
      <option value="">Any tool</option>
      {keys.map((key) => (
        <option key={key} value={key}>
          Tools of {key}
        </option>
      ))}
    </select>
  );
}

export function SearchFilters({ url }: { url: URL }) {
  const param = (name: string) => url.searchParams.get(name) ?? '';
  const [text, setText] = useState(param('text'));
  const [requester, setRequester] = useState(param('by'));
  // Phones do not have room for all filters at once.
  const [isOpen, open] = useState(['by', 'skill', 'risk', 'since'].some((name) => param(name) !== ''));
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useLayoutEffect(() => {
    setText(param('text'));
    setRequester(param('by'));
  }, [url.search]);
  const soon = (name: string, value: string) => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => setQuery({ [name]: value.trim() || null }), 250);
  };
  const typed =
    (name: string, set: (value: string) => void) => (event: { currentTarget: HTMLInputElement }) => {
      set(event.currentTarget.value);
      soon(name, event.currentTarget.value);
    };
  return (
    <search class={isOpen ? 'call-search' : 'call-search closed'}>
      <input
        type="search"
        placeholder="Search by amount, input, text or ID"
        aria-label="Search calls"
        maxLength={200}
        value={text}
        onInput={typed('text', setText)}
      />
      <button type="button" class="filters" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        Filters
      </button>
      <input
        class="filter"
        placeholder="Any agent"
        aria-label="Agent"
        maxLength={128}
        value={requester}
        onInput={typed('by', setRequester)}
      />
      <ToolFilter selected={param('skill')} />
      <select
        class="filter"
        aria-label="Risk"
        value={param('risk')}
        onChange={(event) => setQuery({ risk: event.currentTarget.value })}
      >
        <option value="">Any risk</option>
        <option value="low">Low risk</option>
        <option value="medium">Medium risk</option>
        <option value="high">High risk</option>
      </select>
      <select
        class="filter"
        aria-label="Time range"
        value={param('since')}
        onChange={(event) => setQuery({ since: event.currentTarget.value, from: null, to: null })}
      >
        <option value="">Any time</option>
        {[...PERIODS].map(([name, { name: label }]) => (
          <option key={name} value={name}>
            {label}
          </option>
        ))}
      </select>
    </search>
  );
}

type Counts = ReadonlyMap<string, number>;

/** Counts the executions in each view, applying the filters that all views share. */
export function useCounts(common: Filter): { counts: Counts | undefined; recount: () => void } {
  const { value, reload } = useLoad(`counts ${JSON.stringify(common)}`, async (signal) => {
    const count = async ({ key, filter }: Pick<View, 'key' | 'filter'>): Promise<[string, number]> => {
      const page = await get<'execution.list'>('/v1/executions', { ...common, ...filter, limit: 1 }, signal);
      return [key, page.total];
    };
    return new Map(await Promise.all([{ key: 'all', filter: {} }, ...VIEWS].map(count)));
  });
  return { counts: value, recount: useThrottled(reload, COUNT_MS) };
}

export function OutcomeFilters({ url, counts }: { url: URL; counts: Counts | undefined }) {
  const current = VIEWS.find(({ key }) => key === url.searchParams.get('state'));
  const count = (key: string) => <b>{counts?.get(key)?.toLocaleString('en') ?? '–'}</b>;
  return (
    <nav class="views" aria-label="Filter by outcome">
      <a href={withQuery(url, { state: null })} aria-current={current ? undefined : 'true'}>
        All {count('all')}
      </a>
      {VIEWS.filter((view) => !view.isRare || view === current || counts?.get(view.key)).map((view) => (
        <a
          key={view.key}
          href={withQuery(url, { state: view.key })}
          aria-current={view === current ? 'true' : undefined}
        >
          <StatusIcon tone={OUTCOME_TONES[view.outcome]} size={14} />
          {view.name} {count(view.key)}
        </a>
      ))}
    </nav>
  );
}
