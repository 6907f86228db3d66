import { memo } from 'preact/compat';
import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, may } from '../api/client';
import { reached, useFeed } from '../api/shared';
import type { ExecutionRecord, ExecutionSummary, Page } from '../api/types';
import type { Deed } from '../model/many';
import { standing } from '../model/words';
import { Bulk } from '../parts/bulk';
import { filterOf, Search, useCounts, VIEWS } from '../parts/filters';
import { Empty, Trouble, useLoad, useThrottled, Waiting } from '../parts/load';
import { RowDetails } from '../parts/row-details';
import { Line } from '../parts/said';
import { Risk, Signal } from '../parts/signal';
import { Age, When } from '../parts/time';
import { useLocation, withQuery } from '../router';

const PAGE = 100;
const PART = 50;
/** The rows beside the first page that are asked for at once. */
const OTHERS = 50;
const REFRESH_MS = 1000;

export function Executions() {
  const url = useLocation();
  const view = VIEWS.find(({ key }) => key === url.searchParams.get('state'));
  // A period begins when it is chosen: a list that lost its end while one reads would move.
  const common = useMemo(() => filterOf(url), [url.search]);
  const filter = { ...common, ...view?.filter };
  const key = JSON.stringify(filter);

  const [rows, setRows] = useState<ExecutionSummary[]>();
  const [fresh, setFresh] = useState<ExecutionSummary[]>([]);
  const [total, setTotal] = useState(0);
  const [next, setNext] = useState<string | null>();
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  /** Whether the selection is everything that fits the filter, on this page or not. */
  const [isEveryone, setEveryone] = useState(false);
  const [deed, setDeed] = useState<Deed>();
  const counts = useCounts(common);
  const select = (ids: ReadonlySet<string>) => {
    setSelected(ids);
    setEveryone(false);
  };

  const first = useLoad(key, (signal) =>
    get<Page<ExecutionSummary>>('/v1/executions', { ...filter, limit: PAGE }, signal),
  );
  useEffect(() => {
    if (!first.value) return;
    setRows(first.value.items);
    setFresh([]);
    setTotal(first.value.total);
    setNext(first.value.nextCursor);
    select(new Set());
  }, [first.value]);

  const shown = useRef<ExecutionSummary[]>([]);
  shown.current = rows ?? [];
  /** The executions of which the feed has told since the last refresh. */
  const changed = useRef(new Set<string>());
  const current = useRef(key);
  current.current = key;

  // The first page is asked for again, and what is known of each row changes in its place. Rows that are new
  // wait until the reader wants them.
  const refresh = useCallback(async () => {
    const page = await get<Page<ExecutionSummary>>('/v1/executions', {
      ...JSON.parse(key),
      limit: PAGE,
      atLeast: reached(),
    }).catch(() => undefined);
    if (!page || current.current !== key) return;
    const latest = new Map(page.items.map((item) => [item.executionId, item]));
    const known = new Set(shown.current.map((item) => item.executionId));
    // Older rows that move up into the first page are not new.
    const oldest = shown.current.at(-1)?.createdAt ?? '';
    const added = page.items.filter(
      (item) => !known.has(item.executionId) && (item.createdAt ?? '') >= oldest,
    );
    // Rows that are not on this page, or no longer in the list, still tell how they stand now.
    const others = shown.current.filter(
      ({ executionId }) => changed.current.has(executionId) && !latest.has(executionId),
    );
    changed.current.clear();
    for (const row of await latestOf(others.slice(0, OTHERS))) latest.set(row.executionId, row);
    if (current.current !== key) return;
    setTotal(page.total);
    if (shown.current.length === 0) {
      setRows(page.items);
      setNext(page.nextCursor);
      return;
    }
    setFresh(added);
    setRows((before) => before?.map((item) => newer(item, latest.get(item.executionId))));
  }, [key]);
  const refreshSoon = useThrottled(refresh, REFRESH_MS);
  useFeed({
    take: (events) => {
      for (const { type, correlationid } of events) {
        if (/\.(?:intent|plan|execution)\./.test(type)) changed.current.add(correlationid);
      }
      if (changed.current.size === 0) return;
      refreshSoon();
      counts.reload();
    },
    restart: (position) => {
      if (!first.value || first.value.position === position) return;
      refreshSoon();
      counts.reload();
    },
  });

  const more = async () => {
    const page = await get<Page<ExecutionSummary>>('/v1/executions', {
      ...filter,
      limit: PAGE,
      cursor: next ?? null,
    });
    if (current.current !== key) return;
    setNext(page.nextCursor);
    setRows((before) => [...(before ?? []), ...page.items]);
  };
  const showFresh = () => {
    const asked = (row: ExecutionSummary) => Date.parse(row.createdAt ?? row.updatedAt);
    setRows((before) => [...fresh, ...(before ?? [])].sort((a, b) => asked(b) - asked(a)));
    setFresh([]);
  };
  const toggle = useCallback((id: string) => {
    setEveryone(false);
    setSelected((before) => {
      const after = new Set(before);
      if (!after.delete(id)) after.add(id);
      return after;
    });
  }, []);

  const isFiltered = Object.values(filter).some((value) => value !== null);
  const isAll = rows !== undefined && rows.length > 0 && selected.size >= rows.length;
  const isStale = first.isLoading && rows !== undefined;
  return (
    <>
      <div class="page-head">
        <h1>Executions</h1>
        <Search url={url} />
      </div>
      <nav class="views" aria-label="States">
        <a href={withQuery(url, { state: null })} aria-current={view ? undefined : 'true'}>
          <span>All</span>
          <b>{counts.of('all')}</b>
        </a>
        {VIEWS.map(({ key: name, name: words, tone }) => (
          <a
            key={name}
            href={withQuery(url, { state: name })}
            aria-current={view?.key === name ? 'true' : undefined}
            class={counts.of(name) === '0' ? 'none' : undefined}
          >
            <Signal tone={tone} size={14} />
            <span>{words}</span>
            <b>{counts.of(name)}</b>
          </a>
        ))}
      </nav>
      <div class="fresh" role="status">
        {fresh.length > 0 && (
          <button type="button" onClick={showFresh}>
            {fresh.length === PAGE ? `${PAGE} or more` : fresh.length} new
          </button>
        )}
      </div>
      {first.error && !first.isLoading && <Trouble error={first.error} retry={first.reload} />}
      {!rows && first.isLoading && <Waiting rows={12} />}
      {rows?.length === 0 && !first.isLoading && (
        <Empty title={isFiltered ? 'Nothing fits these filters' : 'Nothing was asked for yet'}>
          {isFiltered ? (
            <a href="/executions">Show all executions</a>
          ) : (
            'Executions appear here as soon as somebody submits an intent.'
          )}
        </Empty>
      )}
      {rows && rows.length > 0 && (
        <>
          <div
            class={isStale ? 'board stale' : 'board'}
            role="table"
            aria-label="Executions"
            aria-rowcount={total}
          >
            <div class="board-row board-head" role="row">
              <span role="columnheader">
                <input
                  type="checkbox"
                  aria-label="Select all that are shown"
                  checked={isAll}
                  onChange={() => select(isAll ? new Set() : new Set(rows.map((row) => row.executionId)))}
                />
              </span>
              <span role="columnheader">Asked at</span>
              <span role="columnheader">What was asked</span>
              <span role="columnheader">State</span>
              <span role="columnheader">Risk</span>
              <span role="columnheader">By</span>
              <span role="columnheader" class="end">
                Changed
              </span>
            </div>
            {partsOf(rows).map((part, index) => (
              <div key={index} class="board-part" role="rowgroup">
                {part.map((row) => (
                  <Row
                    key={row.executionId}
                    row={row}
                    isSelected={selected.has(row.executionId)}
                    toggle={toggle}
                  />
                ))}
              </div>
            ))}
          </div>
          <More shown={rows.length} total={total} load={next ? more : undefined} />
        </>
      )}
      {selected.size > 0 && (
        <div class="selection" role="region" aria-label="Selected executions">
          <p>
            <b>{(isEveryone ? total : selected.size).toLocaleString('en')} selected</b>
            {isAll && !isEveryone && total > selected.size && (
              <button type="button" class="plain" onClick={() => setEveryone(true)}>
                Select all {total.toLocaleString('en')} that fit
              </button>
            )}
          </p>
          {may('execution.pause') && <Do name="pause" words="Pause" set={setDeed} />}
          {may('execution.pause') && <Do name="resume" words="Resume" set={setDeed} />}
          {may('execution.retry') && <Do name="retry" words="Retry" set={setDeed} />}
          {may('execution.cancel') && <Do name="cancel" words="Cancel" set={setDeed} />}
          <button type="button" class="plain" onClick={() => select(new Set())}>
            Clear
          </button>
        </div>
      )}
      {deed && (
        <Bulk
          deed={deed}
          of={isEveryone ? filter : (rows ?? []).filter((row) => selected.has(row.executionId))}
          close={() => {
            setDeed(undefined);
            select(new Set());
            refreshSoon();
          }}
        />
      )}
    </>
  );
}

function Do({ name, words, set }: { name: Deed; words: string; set: (deed: Deed) => void }) {
  return (
    <button type="button" onClick={() => set(name)}>
      {words}…
    </button>
  );
}

/** Browsers skip parts that are out of sight. Thousands of rows would each have to be looked at. */
function partsOf(rows: ExecutionSummary[]): ExecutionSummary[][] {
  const parts = Math.ceil(rows.length / PART);
  return Array.from({ length: parts }, (_, part) => rows.slice(part * PART, (part + 1) * PART));
}

/** How rows stand now that the first page does not have. */
async function latestOf(rows: ExecutionSummary[]): Promise<ExecutionSummary[]> {
  if (rows.length === 0) return [];
  const executionId = rows.map((row) => row.executionId);
  try {
    return (await get<Page<ExecutionSummary>>('/v1/executions', { executionId, limit: OTHERS })).items;
  } catch {
    // Older servers do not know this filter, and are asked for each.
    const asked = rows.slice(0, 10).map(async (row) => {
      const { execution } = await get<{ execution: ExecutionRecord }>(`/v1/executions/${row.executionId}`);
      const { status, waitingFor = [], updatedAt, failure } = execution;
      return { ...row, status, waitingFor, updatedAt, errorCode: failure?.code ?? null };
    });
    return (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  }
}

/** Keeps the same object where nothing changed, so that the row is not drawn again. */
function newer(before: ExecutionSummary, after: ExecutionSummary | undefined): ExecutionSummary {
  return after && JSON.stringify(after) !== JSON.stringify(before) ? after : before;
}

const Row = memo(
  ({
    row,
    isSelected,
    toggle,
  }: {
    row: ExecutionSummary;
    isSelected: boolean;
    toggle: (id: string) => void;
  }) => {
    const { tone, word } = standing(row);
    const asked = row.createdAt ?? row.updatedAt;
    const [isOpen, open] = useState(false);
    return (
      <>
        <div class="board-row" role="row" data-row data-selected={isSelected}>
          <span role="cell">
            <input
              type="checkbox"
              data-key="x"
              aria-label={`Select ${row.text?.slice(0, 60) ?? row.executionId}`}
              checked={isSelected}
              onChange={() => toggle(row.executionId)}
            />
          </span>
          <span role="cell" class="time">
            <When at={asked} />
          </span>
          <span role="cell" class="what">
            <a href={`/executions/${row.executionId}`}>
              {row.text ? <Line text={row.text} /> : <code>{row.executionId}</code>}
            </a>
          </span>
          <span role="cell" class="state">
            <button
              type="button"
              class="plain"
              data-key="w"
              aria-expanded={isOpen}
              title="What it waits for"
              onClick={() => open(!isOpen)}
            >
              <Signal tone={tone} />
              <span>{word}</span>
              <svg class="chevron" width="8" height="8" viewBox="0 0 8 8" aria-hidden="true">
                <path d="M1 2.5l3 3l3-3" />
              </svg>
            </button>
          </span>
          <span role="cell" class="risk-cell">
            <Risk tier={row.riskTier} isShort />
          </span>
          <span role="cell" class="by">
            {row.actorId ?? '–'}
          </span>
          <span role="cell" class="end time">
            <Age at={row.updatedAt} />
          </span>
        </div>
        {isOpen && <RowDetails row={row} />}
      </>
    );
  },
);

/** Loads the next rows when the reader comes near the end. */
function More({
  shown,
  total,
  load,
}: {
  shown: number;
  total: number;
  load: (() => Promise<void>) | undefined;
}) {
  const [state, setState] = useState<'idle' | 'busy' | 'failed'>('idle');
  const latest = useRef(load);
  latest.current = load;
  const run = async () => {
    if (!latest.current) return;
    setState('busy');
    await latest.current().then(
      () => setState('idle'),
      () => setState('failed'),
    );
  };
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (!button.current || state !== 'idle') return;
    const observer = new IntersectionObserver(([entry]) => entry?.isIntersecting && run(), {
      rootMargin: '600px',
    });
    observer.observe(button.current);
    return () => observer.disconnect();
  }, [shown, state]);
  return (
    <div class="more-rows">
      <span>
        {shown.toLocaleString('en')} of {Math.max(shown, total).toLocaleString('en')}
      </span>
      {load && (
        <button type="button" ref={button} onClick={run} disabled={state === 'busy'}>
          {state === 'busy' ? 'Loading…' : state === 'failed' ? 'Try again' : 'Show more'}
        </button>
      )}
    </div>
  );
}
