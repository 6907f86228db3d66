import { memo } from 'preact/compat';
import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { executionsById, listExecutions } from '../api/activity';
import { may, mayOwn } from '../api/client';
import { useFeed } from '../api/shared-feed';
import type { ExecutionSummary } from '../api/types';
import type { BulkAction } from '../model/bulk-actions';
import { callLink, needsReason, plainText, requestText, summaryOf } from '../model/call';
import { Bulk } from '../parts/bulk';
import { AgentLink, Amounts, CallOutcome, RequestTitle, SentenceText } from '../parts/call';
import { ExportCalls } from '../parts/export-calls';
import { filterOf, OutcomeFilters, SearchFilters, useCounts, VIEWS } from '../parts/filters';
import { LinkedFilters } from '../parts/linked-filters';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { Timestamp } from '../parts/time';
import { Line } from '../parts/untrusted-text';
import { WhoCan } from '../parts/who-can';
import { useLocation } from '../router';

const PAGE = 100;
const PART = 50;
/** The maximum number of rows outside the first page that one refresh fetches. */
const OTHERS = 50;
const REFRESH_MS = 1000;

export function Executions() {
  const url = useLocation();
  const view = VIEWS.find(({ key }) => key === url.searchParams.get('state'));
  // The start of a period is fixed when it is selected. Otherwise rows would drop out while the user reads.
  const common = useMemo(() => filterOf(url), [url.search]);
  const filter = { ...common, ...view?.filter };
  const key = JSON.stringify(filter);

  const [rows, setRows] = useState<ExecutionSummary[]>();
  /** The filter that `rows` were loaded with. */
  const [rowsKey, setRowsKey] = useState(key);
  const [fresh, setFresh] = useState<ExecutionSummary[]>([]);
  const [total, setTotal] = useState(0);
  const [next, setNext] = useState<string | null>();
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  /** Whether the selection covers all executions that match the filter, including those on other pages. */
  const [isAllMatching, setAllMatching] = useState(false);
  const [action, setAction] = useState<BulkAction>();
  const select = (ids: ReadonlySet<string>) => {
    setSelected(ids);
    setAllMatching(false);
  };

  const first = useLoad(key, (signal) => listExecutions({ ...filter, limit: PAGE }, signal));
  // The counts take many requests, so they are sent after the one for the rows.
  const { counts, recount } = useCounts(common);
  useEffect(() => {
    if (!first.value) return;
    setRows(first.value.items);
    setRowsKey(key);
    setFresh([]);
    setTotal(first.value.total);
    setNext(first.value.nextCursor);
    select(new Set());
  }, [first.value]);

  const shown = useRef<ExecutionSummary[]>([]);
  shown.current = rows ?? [];
  /** The executions that the feed has reported since the last refresh. */
  const changed = useRef(new Set<string>());
  const current = useRef(key);
  current.current = key;

  // Reloads the first page and updates each row in place. New rows are held back until the user chooses to
  // show them.
  const refresh = useCallback(async () => {
    const page = await listExecutions({ ...JSON.parse(key), limit: PAGE }).catch(() => undefined);
    if (!page || current.current !== key) return;
    const latest = new Map(page.items.map((item) => [item.executionId, item]));
    const known = new Set(shown.current.map((item) => item.executionId));
    // Older rows that move up into the first page are not new.
    const oldest = shown.current.at(-1)?.createdAt ?? '';
    const added = page.items.filter(
      (item) => !known.has(item.executionId) && (item.createdAt ?? '') >= oldest,
    );
    // Also update rows that are outside the first page or no longer match the filter.
    const others = shown.current.filter(
      ({ executionId }) => changed.current.has(executionId) && !latest.has(executionId),
    );
    changed.current.clear();
    const ids = others.slice(0, OTHERS).map(({ executionId }) => executionId);
    for (const row of await executionsById(ids).catch(() => [])) latest.set(row.executionId, row);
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
    onEvents: (events) => {
      for (const { type, correlationid } of events) {
        if (/\.(?:intent|plan|execution)\./.test(type)) changed.current.add(correlationid);
      }
      if (changed.current.size === 0) return;
      refreshSoon();
      recount();
    },
    restart: (position) => {
      if (!first.value || first.value.position === position) return;
      refreshSoon();
      recount();
    },
  });

  const more = async () => {
    const page = await listExecutions({ ...filter, limit: PAGE, cursor: next });
    if (current.current !== key) return;
    setNext(page.nextCursor);
    setRows((before) => [...(before ?? []), ...page.items]);
  };
  const showFresh = () => {
    const created = (row: ExecutionSummary) => Date.parse(row.createdAt ?? row.updatedAt);
    setRows((before) => [...fresh, ...(before ?? [])].sort((a, b) => created(b) - created(a)));
    setFresh([]);
  };
  const toggle = useCallback((id: string) => {
    setAllMatching(false);
    setSelected((before) => {
      const after = new Set(before);
      if (!after.delete(id)) after.add(id);
      return after;
    });
  }, []);

  const isFiltered = Object.values(filter).some((value) => value !== null);
  const isAll = rows !== undefined && rows.length > 0 && selected.size >= rows.length;
  const isStale = rowsKey !== key;
  return (
    <>
      <PageHeader
        title="Activity"
        actions={
          <>
            <WhoCan grant="intent.submit" to="make a request or import a spreadsheet" />
            <ExportCalls name="activity" filter={filter} />
            {may('intent.submit') && (
              <a class="button" href="/executions/import">
                Import a spreadsheet
              </a>
            )}
            {may('intent.submit') && (
              <a class="button main" href="/executions/new">
                New request
              </a>
            )}
          </>
        }
      />
      <SearchFilters url={url} />
      <LinkedFilters url={url} />
      <OutcomeFilters url={url} counts={counts} />
      <div class="fresh" role="status">
        {fresh.length > 0 && (
          <button type="button" onClick={showFresh}>
            {fresh.length === PAGE ? `${PAGE} or more` : fresh.length} new
          </button>
        )}
      </div>
      {first.error && !first.isLoading && <ErrorState error={first.error} retry={first.reload} />}
      {!rows && first.isLoading && <Skeleton rows={12} />}
      {rows?.length === 0 && !first.isLoading && (
        <EmptyState title={isFiltered ? 'No calls match these filters' : 'No calls yet'}>
          {isFiltered ? (
            <>
              {filter.search &&
                !may('trace.payloads') &&
                'You can search the inputs and amounts of your own calls only. '}
              <a href="/executions">Show all activity</a>
            </>
          ) : (
            'Every call that an agent makes appears here, with its outcome and who approved it.'
          )}
        </EmptyState>
      )}
      {rows && rows.length > 0 && (
        <>
          <div
            class={isStale ? 'board stale' : 'board'}
            inert={isStale}
            role="table"
            aria-label="Calls"
            aria-rowcount={total}
          >
            <div class="board-row board-head" role="row">
              <span role="columnheader">
                <input
                  type="checkbox"
                  aria-label="Select all loaded calls"
                  checked={isAll}
                  onChange={() => select(isAll ? new Set() : new Set(rows.map((row) => row.executionId)))}
                />
              </span>
              <span role="columnheader">Call</span>
              <span role="columnheader">Outcome</span>
              <span role="columnheader">Requested by</span>
              <span role="columnheader" class="end">
                Time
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
        <div class="selection" role="region" aria-label="Selected calls">
          <p>
            <b>{(isAllMatching ? total : selected.size).toLocaleString('en')} selected</b>
            {isAll && !isAllMatching && total > selected.size && (
              <button type="button" class="plain" onClick={() => setAllMatching(true)}>
                Select all {total.toLocaleString('en')} matching
              </button>
            )}
          </p>
          {may('execution.pause') && <ActionButton name="pause" label="Pause" set={setAction} />}
          {may('execution.pause') && <ActionButton name="resume" label="Resume" set={setAction} />}
          {may('execution.retry') && <ActionButton name="retry" label="Retry" set={setAction} />}
          {mayOwn('execution.cancel') && <ActionButton name="cancel" label="Cancel" set={setAction} />}
          <button type="button" class="plain" onClick={() => select(new Set())}>
            Clear selection
          </button>
        </div>
      )}
      {action && (
        <Bulk
          action={action}
          of={isAllMatching ? filter : (rows ?? []).filter((row) => selected.has(row.executionId))}
          close={() => {
            setAction(undefined);
            select(new Set());
            refreshSoon();
          }}
        />
      )}
    </>
  );
}

function ActionButton({
  name,
  label,
  set,
}: {
  name: BulkAction;
  label: string;
  set: (action: BulkAction) => void;
}) {
  return (
    <button type="button" onClick={() => set(name)}>
      {label}…
    </button>
  );
}

/** Groups rows so that the browser can skip offscreen groups instead of checking thousands of rows. */
function partsOf(rows: ExecutionSummary[]): ExecutionSummary[][] {
  const parts = Math.ceil(rows.length / PART);
  return Array.from({ length: parts }, (_, part) => rows.slice(part * PART, (part + 1) * PART));
}

/** Keeps the same object if nothing changed, so that the row does not re-render. */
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
    const summary = summaryOf(row);
    const request = requestText(row.text);
    return (
      <div class="board-row" role="row" data-row data-selected={isSelected}>
        <span role="cell">
          <input
            type="checkbox"
            data-key="x"
            aria-label={`Select ${plainText(summary.title).slice(0, 80)}`}
            checked={isSelected}
            onChange={() => toggle(row.executionId)}
          />
        </span>
        <span role="cell" class="what">
          <a href={callLink(row.executionId)}>
            <RequestTitle summary={summary} />
          </a>
          {summary.otherCalls && summary.moved && (
            <small>
              <Amounts amounts={summary.moved} /> moved in total
            </small>
          )}
          {request && !summary.title.text.includes(request) && (
            <small>
              <q>
                <Line text={request} />
              </q>
            </small>
          )}
        </span>
        <span role="cell" class="board-outcome">
          <CallOutcome call={summary} />
          {summary.reason && needsReason(summary) && (
            <small>
              <SentenceText sentence={summary.reason} />
            </small>
          )}
        </span>
        <span role="cell" class="by">
          {row.actorId ? <AgentLink id={row.actorId} /> : '–'}
        </span>
        <span role="cell" class="end time">
          <Timestamp at={row.createdAt ?? row.updatedAt} />
        </span>
      </div>
    );
  },
);

/** Loads the next page when the user scrolls near the end. */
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
          {state === 'busy' ? 'Loading…' : state === 'failed' ? 'Retry' : 'Show more'}
        </button>
      )}
    </div>
  );
}
