import { useEffect, useRef, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { Page, Status } from '../api/types';
import type { Filter } from '../model/many';
import { setQuery } from '../router';
import { useLoad, useThrottled } from './load';
import type { Signal } from './signal';

export interface View {
  key: string;
  name: string;
  tone: Parameters<typeof Signal>[0]['tone'];
  filter: Filter;
}

const statuses = (...names: Status[]) => ({ statuses: names });

/** The groups of states that people look for. */
export const VIEWS: View[] = [
  { key: 'waiting', name: 'Wait for approval', tone: 'person', filter: { waitingFor: 'approval' } },
  {
    key: 'active',
    name: 'Under way',
    tone: 'active',
    filter: statuses('received', 'awaiting_draft', 'drafted', 'compiled', 'verified', 'running', 'stopping'),
  },
  { key: 'held', name: 'On hold', tone: 'held', filter: { waitingFor: 'hold' } },
  { key: 'paused', name: 'Paused', tone: 'held', filter: statuses('paused') },
  { key: 'failed', name: 'Failed or stopped', tone: 'failed', filter: statuses('failed', 'corrupt') },
  { key: 'refused', name: 'Plan refused', tone: 'refused', filter: statuses('rejected') },
  { key: 'completed', name: 'Completed', tone: 'done', filter: statuses('completed') },
];

const PERIODS: Record<string, [string, number]> = {
  '1h': ['the last hour', 3_600_000],
  '1d': ['the last day', 86_400_000],
  '7d': ['the last 7 days', 7 * 86_400_000],
  '30d': ['the last 30 days', 30 * 86_400_000],
};

const COUNT_MS = 2000;

export function filterOf(url: URL): Filter {
  const ask = (name: string) => url.searchParams.get(name);
  const period = PERIODS[ask('since') ?? '']?.[1];
  return {
    text: ask('text'),
    actorId: ask('by'),
    riskTier: ask('risk'),
    skillKey: ask('skill'),
    scheduleId: ask('schedule'),
    createdFrom: period === undefined ? null : new Date(Date.now() - period).toISOString(),
  };
}

export function Search({ url }: { url: URL }) {
  const ask = (name: string) => url.searchParams.get(name) ?? '';
  const [text, setText] = useState(ask('text'));
  const [who, setWho] = useState(ask('by'));
  const [skill, setSkill] = useState(ask('skill'));
  // Phones have no room for all of them at once.
  const [isOpen, open] = useState(['by', 'skill', 'risk', 'since'].some((name) => ask(name) !== ''));
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useEffect(() => {
    setText(ask('text'));
    setWho(ask('by'));
    setSkill(ask('skill'));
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
      {ask('schedule') && (
        <button
          type="button"
          title="Show all, not only those of this schedule"
          onClick={() => setQuery({ schedule: null })}
        >
          Of {ask('schedule')} ×
        </button>
      )}
      <input
        type="search"
        placeholder="Search what was asked"
        aria-label="Search what was asked"
        maxLength={200}
        value={text}
        onInput={typed('text', setText)}
      />
      <button type="button" class="filters" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        Filter
      </button>
      <input
        class="filter"
        placeholder="By anybody"
        aria-label="Asked by"
        maxLength={128}
        value={who}
        onInput={typed('by', setWho)}
      />
      <input
        class="filter"
        placeholder="With any skill"
        aria-label="Skill that it uses"
        maxLength={200}
        value={skill}
        onInput={typed('skill', setSkill)}
      />
      <select
        class="filter"
        aria-label="Risk"
        value={ask('risk')}
        onChange={(event) => setQuery({ risk: event.currentTarget.value })}
      >
        <option value="">Any risk</option>
        <option value="low">Low risk</option>
        <option value="medium">Medium risk</option>
        <option value="high">High risk</option>
      </select>
      <select
        class="filter"
        aria-label="Period"
        value={ask('since')}
        onChange={(event) => setQuery({ since: event.currentTarget.value })}
      >
        <option value="">Any time</option>
        {Object.entries(PERIODS).map(([name, [words]]) => (
          <option key={name} value={name}>
            In {words}
          </option>
        ))}
      </select>
    </search>
  );
}

/** The number of executions in each group, under the filters that all groups share. */
export function useCounts(common: Filter): { of: (key: string) => string; reload: () => void } {
  const { value, reload } = useLoad(`counts ${JSON.stringify(common)}`, async (signal) => {
    const ask = (filter: object) =>
      get<Page<unknown> & Counts>('/v1/executions', { ...common, ...filter, limit: 1 }, signal);
    const [all, waiting, held] = await Promise.all([
      ask({ countByStatus: true }),
      ask({ waitingFor: 'approval' }),
      ask({ waitingFor: 'hold' }),
    ]);
    return grouped(all.counts ?? {}, { all: all.total, waiting: waiting.total, held: held.total });
  });
  const soon = useThrottled(reload, COUNT_MS);
  return { of: (name) => value?.get(name)?.toLocaleString('en') ?? '–', reload: soon };
}

interface Counts {
  counts?: Partial<Record<Status, number>> | null;
}

/** `totals` are those of the groups that are not made of states. */
function grouped(counts: NonNullable<Counts['counts']>, totals: Record<string, number>): Map<string, number> {
  const sum = ({ filter }: View) =>
    ((filter.statuses ?? []) as Status[]).reduce((total, status) => total + (counts[status] ?? 0), 0);
  return new Map([
    ...VIEWS.map((view): [string, number] => [view.key, sum(view)]),
    ...Object.entries(totals),
  ]);
}
