import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { Status } from '../api/types';
import type { Filter } from '../model/bulk-actions';
import { setQuery } from '../router';
import { useLoad, useThrottled } from './load';
import type { StatusIcon } from './status-icon';

export interface View {
  key: string;
  name: string;
  tone: Parameters<typeof StatusIcon>[0]['tone'];
  filter: Filter;
}

const statuses = (...names: Status[]) => ({ statuses: names });

/** A preview completes too, but runs nothing. */
const COMPLETED = { ...statuses('completed'), mode: ['autonomous', 'assist'] };

/** The status groups that users can filter by. */
export const VIEWS: View[] = [
  { key: 'waiting', name: 'Awaiting approval', tone: 'person', filter: { waitingFor: 'approval' } },
  {
    key: 'active',
    name: 'In progress',
    tone: 'active',
    filter: statuses('received', 'awaiting_draft', 'drafted', 'compiled', 'verified', 'running', 'stopping'),
  },
  { key: 'held', name: 'On hold', tone: 'held', filter: { waitingFor: 'hold' } },
  { key: 'queued', name: 'Queued', tone: 'held', filter: { waitingFor: 'capacity' } },
  { key: 'paused', name: 'Paused', tone: 'held', filter: statuses('paused') },
  { key: 'failed', name: 'Failed or cancelled', tone: 'failed', filter: statuses('failed', 'corrupt') },
  { key: 'unknown', name: 'Outcome unknown', tone: 'failed', filter: { mayHaveBeenDone: 'true' } },
  { key: 'refused', name: 'Plan rejected', tone: 'refused', filter: statuses('rejected') },
  { key: 'completed', name: 'Completed', tone: 'done', filter: COMPLETED },
];

const PERIODS: Record<string, [string, number]> = {
  '1h': ['Last hour', 3_600_000],
  '1d': ['Last 24 hours', 86_400_000],
  '7d': ['Last 7 days', 7 * 86_400_000],
  '30d': ['Last 30 days', 30 * 86_400_000],
};

const COUNT_MS = 2000;

export function filterOf(url: URL): Filter {
  const param = (name: string) => url.searchParams.get(name);
  const period = PERIODS[param('since') ?? '']?.[1];
  return {
    search: param('text'),
    segment: param('segment'),
    createdTo: param('to'),
    actorId: param('by'),
    riskTier: param('risk'),
    skillKey: param('skill'),
    scheduleId: param('schedule'),
    createdFrom: period === undefined ? param('from') : new Date(Date.now() - period).toISOString(),
  };
}

export function SearchFilters({ url }: { url: URL }) {
  const param = (name: string) => url.searchParams.get(name) ?? '';
  const [text, setText] = useState(param('text'));
  const [requester, setRequester] = useState(param('by'));
  const [skill, setSkill] = useState(param('skill'));
  // Phones do not have room for all filters at once.
  const [isOpen, open] = useState(['by', 'skill', 'risk', 'since'].some((name) => param(name) !== ''));
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useLayoutEffect(() => {
    setText(param('text'));
    setRequester(param('by'));
    setSkill(param('skill'));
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
    <search class={isOpen ? 'search' : 'search closed'}>
      <input
        type="search"
        placeholder="Text, ID, input or amount"
        aria-label="Search executions"
        maxLength={200}
        value={text}
        onInput={typed('text', setText)}
      />
      <button type="button" class="filters" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        Filters
      </button>
      <input
        class="filter"
        placeholder="Any requester"
        aria-label="Requester"
        maxLength={128}
        value={requester}
        onInput={typed('by', setRequester)}
      />
      <input
        class="filter"
        placeholder="Any skill"
        aria-label="Skill"
        maxLength={200}
        value={skill}
        onInput={typed('skill', setSkill)}
      />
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
        {Object.entries(PERIODS).map(([name, [label]]) => (
          <option key={name} value={name}>
            {label}
          </option>
        ))}
      </select>
    </search>
  );
}

/** Counts the executions in each group, applying the filters that all groups share. */
export function useCounts(common: Filter): { of: (key: string) => string; reload: () => void } {
  const { value, reload } = useLoad(`counts ${JSON.stringify(common)}`, async (signal) => {
    const count = (filter: object) =>
      get<'execution.list'>('/v1/executions', { ...common, ...filter, limit: 1 }, signal);
    const [all, waiting, held, queued, unknown, completed] = await Promise.all([
      count({ countByStatus: true }),
      count({ waitingFor: 'approval' }),
      count({ waitingFor: 'hold' }),
      count({ waitingFor: 'capacity' }),
      count({ mayHaveBeenDone: true }),
      count(COMPLETED),
    ]);
    return grouped(all.counts ?? {}, {
      all: all.total,
      waiting: waiting.total,
      held: held.total,
      queued: queued.total,
      unknown: unknown.total,
      completed: completed.total,
    });
  });
  const soon = useThrottled(reload, COUNT_MS);
  return { of: (name) => value?.get(name)?.toLocaleString('en') ?? '–', reload: soon };
}

/** `totals` holds the counts of the groups that are not defined by status. */
function grouped(counts: Record<string, number>, totals: Record<string, number>): Map<string, number> {
  const sum = ({ filter }: View) =>
    ((filter.statuses ?? []) as Status[]).reduce((total, status) => total + (counts[status] ?? 0), 0);
  return new Map([
    ...VIEWS.map((view): [string, number] => [view.key, sum(view)]),
    ...Object.entries(totals),
  ]);
}
