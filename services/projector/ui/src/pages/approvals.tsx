import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, may } from '../api/client';
import { reached, useFeed } from '../api/shared';
import type { AlikeStep, ApprovalSummary, FeedEvent, Page } from '../api/types';
import { money } from '../model/money';
import { age } from '../model/time';
import { type Choice, type Outcome, vote } from '../model/votes';
import { actionName, voters } from '../model/words';
import { Ballot, Inputs } from '../parts/ballot';
import { Deputies, useShift } from '../parts/deputies';
import { Dialog } from '../parts/dialog';
import { Disconnected } from '../parts/disconnected';
import { Empty, Trouble, useLoad, useThrottled, Waiting } from '../parts/load';
import { Line, Reasons, Said } from '../parts/said';
import { countWaiting, waitingForMe } from '../parts/shell';
import { Risk, Signal } from '../parts/signal';
import { Age, useNow, When } from '../parts/time';
import { useLocation, withQuery } from '../router';
import { useStore } from '../store';

const PAGE = 100;
const PAGE_MAX = 500;

/** The events that open a request, vote on it, or end it. */
const DECIDING = /\.execution\.(?:step\.blocked|approved|rejected|cancel\.requested|stopping|failed)$/;

/** What became of an item while it was on the screen. */
type Fate = Outcome | { kind: 'elsewhere'; words: string };

export function Approvals() {
  const url = useLocation();
  const all = url.searchParams.has('all');
  const execution = url.searchParams.get('execution');
  const [count, setCount] = useState(PAGE);
  const query = { all: all || null, executionId: execution, limit: count };
  const { value, error, isLoading, reload } = useLoad(JSON.stringify(query), (signal) =>
    get<Page<ApprovalSummary>>('/v1/approvals', { ...query, atLeast: reached() }, signal),
  );
  const [items, setItems] = useState<ApprovalSummary[]>();
  const [fates, setFates] = useState<ReadonlyMap<string, Fate>>(new Map());
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [choice, setChoice] = useState<Choice>();
  const heard = useRef(new Map<string, string>());
  const shownFor = useRef('');

  const setFate = useCallback((id: string, fate: Fate) => {
    setFates((before) => new Map(before).set(id, fate));
    countWaiting();
  }, []);

  // An item that is decided elsewhere stays where it is, and says so: nothing moves under the reader's hand.
  useEffect(() => {
    if (!value) return;
    const isSame = shownFor.current === url.search;
    shownFor.current = url.search;
    const latest = new Map(value.items.map((item) => [item.approval.blockId, item]));
    setItems((before) => {
      if (!before || !isSame) return value.items;
      const known = new Set(before.map((item) => item.approval.blockId));
      const kept = before.map((item) => latest.get(item.approval.blockId) ?? item);
      return [...kept, ...value.items.filter((item) => !known.has(item.approval.blockId))];
    });
    if (!isSame) return;
    setFates((before) => {
      const after = new Map(before);
      for (const { approval, executionId, stepId } of items ?? []) {
        if (latest.has(approval.blockId) || after.has(approval.blockId) || value.nextCursor) continue;
        const words = heard.current.get(`${executionId} ${stepId}`) ?? heard.current.get(executionId);
        after.set(approval.blockId, {
          kind: 'elsewhere',
          words: words ?? 'This no longer waits for a vote.',
        });
      }
      return after;
    });
  }, [value]);

  const refresh = useThrottled(() => {
    reload();
    countWaiting();
  }, 700);
  // Steps come to a deputy and leave again without an event.
  const shift = useShift((value?.items ?? []).flatMap(({ approval }) => approval.deputies ?? []));
  const waiting = useStore(waitingForMe);
  useEffect(() => {
    if (value) refresh();
  }, [shift, waiting]);
  useFeed({
    take: (events) => {
      const deciding = events.filter(({ type }) => DECIDING.test(type));
      for (const event of deciding) {
        const told = decision(event);
        if (told) heard.current.set(told.about, told.words);
      }
      if (deciding.length > 0) refresh();
    },
    restart: (position) => {
      if (value && value.position !== position) refresh();
    },
  });

  const open = (items ?? []).filter(({ approval }) => !fates.has(approval.blockId));
  const chosen = open.filter(({ approval }) => selected.has(approval.blockId));
  const votable = open.filter((item) => item.mayVote && may('execution.approve'));
  const toggle = (id: string) =>
    setSelected((before) => {
      const after = new Set(before);
      if (!after.delete(id)) after.add(id);
      return after;
    });
  const alike = useMemo(() => groups(items ?? []), [items]);
  return (
    <>
      <div class="page-head">
        <h1>Approvals</h1>
        <nav class="choice" aria-label="Whose">
          <a href={withQuery(url, { all: null })} aria-current={all ? undefined : 'true'}>
            For me
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={all ? 'true' : undefined}>
            For everybody
          </a>
        </nav>
        {execution && (
          <p>
            Of one execution. <a href={withQuery(url, { execution: null })}>Show all</a>
          </p>
        )}
        {votable.length > 1 && (
          <label class="check">
            <input
              type="checkbox"
              checked={chosen.length === votable.length}
              onChange={() =>
                setSelected(
                  chosen.length === votable.length
                    ? new Set()
                    : new Set(votable.map(({ approval }) => approval.blockId)),
                )
              }
            />
            Select all {votable.length}
          </label>
        )}
      </div>
      {error !== undefined && !isLoading && <Trouble error={error} retry={reload} />}
      {!items && isLoading && <Waiting rows={4} />}
      {items?.length === 0 && (
        <Empty title="Nothing waits for you">
          {all
            ? 'No step of this workspace waits for a vote.'
            : 'A step that needs your vote appears here at once.'}
        </Empty>
      )}
      <div class="inbox">
        {alike.map((group) => (
          <section key={group.uses} class="inbox-group" aria-label={group.uses}>
            {group.items.map((item) => (
              <Request
                key={item.approval.blockId}
                item={item}
                fate={fates.get(item.approval.blockId)}
                setFate={setFate}
                isSelected={selected.has(item.approval.blockId)}
                toggle={toggle}
                again={refresh}
              />
            ))}
          </section>
        ))}
      </div>
      {value?.nextCursor && count < PAGE_MAX && (
        <div class="more-rows">
          <span>
            {value.items.length} of {value.total}
          </span>
          <button type="button" onClick={() => setCount(Math.min(PAGE_MAX, count + PAGE))}>
            Show more
          </button>
        </div>
      )}
      {chosen.length > 0 && (
        <div class="selection" role="region" aria-label="Selected requests">
          <b>{chosen.length} selected</b>
          <button type="button" class="approve" onClick={() => setChoice('approve')}>
            Approve…
          </button>
          <button type="button" class="reject" onClick={() => setChoice('reject')}>
            Reject…
          </button>
          <button type="button" class="plain" onClick={() => setSelected(new Set())}>
            Clear
          </button>
        </div>
      )}
      {choice && (
        <Several
          choice={choice}
          items={chosen}
          setFate={setFate}
          close={() => {
            setChoice(undefined);
            setSelected(new Set());
            refresh();
          }}
        />
      )}
    </>
  );
}

/** Requests for the same action stand together, in the order of the first one. */
function groups(items: ApprovalSummary[]): { uses: string; items: ApprovalSummary[] }[] {
  const byUse = new Map<string, ApprovalSummary[]>();
  for (const item of items) {
    const uses = actionName(item.uses ?? '', item.action ?? '') || item.stepId;
    const those = byUse.get(uses);
    if (those) those.push(item);
    else byUse.set(uses, [item]);
  }
  return [...byUse].map(([uses, those]) => ({ uses, items: those }));
}

function decision({ type, data, correlationid }: FeedEvent): { about: string; words: string } | undefined {
  const by = (data.by as { id?: string } | undefined)?.id ?? 'Somebody';
  const step = `${correlationid} ${String(data.stepId)}`;
  switch (type.replace('controlPlane.', '')) {
    case 'execution.approved':
      return { about: step, words: `${by} approved this.` };
    case 'execution.rejected':
      return { about: step, words: `${by} rejected this.` };
    case 'execution.cancel.requested':
      return { about: correlationid, words: `${by} cancelled the execution.` };
    case 'execution.stopping':
    case 'execution.failed':
      return { about: correlationid, words: `The execution ended: ${String(data.code ?? data.errorCode)}.` };
    default:
      return undefined;
  }
}

interface RequestProps {
  item: ApprovalSummary;
  fate: Fate | undefined;
  setFate: (id: string, fate: Fate) => void;
  isSelected: boolean;
  toggle: (id: string) => void;
  again: () => void;
}

function Request({ item, fate, setFate, isSelected, toggle, again }: RequestProps) {
  const { approval, executionId, stepId, amount, actorId, alike = [] } = item;
  const id = approval.blockId;
  const mayVote = item.mayVote && may('execution.approve');
  const title = `title-${id}`;
  return (
    <article class={fate ? 'request over' : 'request'} aria-labelledby={title} data-row>
      <header>
        {mayVote && !fate && (
          <input
            type="checkbox"
            data-key="x"
            aria-label={`Select ${stepId}`}
            checked={isSelected}
            onChange={() => toggle(id)}
          />
        )}
        <Signal tone={fate ? 'idle' : 'person'} size={20} />
        <h2 id={title} tabIndex={-1}>
          <a href={`/executions/${executionId}?step=${encodeURIComponent(stepId)}`}>
            <bdi>{stepId}</bdi>
          </a>
          <code title={item.uses ?? ''}>{actionName(item.uses ?? '', item.action ?? '')}</code>
        </h2>
        <Risk tier={item.riskTier} />
        {amount && <b class="amount">{money(amount)}</b>}
      </header>
      <div class="request-body">
        <section>
          <h3>Exactly this will run</h3>
          <Inputs item={item} />
        </section>
        <section class="request-why">
          <h3>Why a person is asked</h3>
          <Reasons text={approval.reason} />
          {item.text && (
            <>
              <h3>What was asked</h3>
              <blockquote>
                <Said text={item.text} length={400} />
              </blockquote>
            </>
          )}
          <p class="facts">
            {actorId && (
              <span>
                by <b>{actorId}</b>
              </span>
            )}
            <span>
              <When at={item.openedAt} />, <Age at={item.openedAt} /> ago
            </span>
            {approval.quorum > 1 && (
              <span>
                {approval.votes.length} of {approval.quorum} votes
                {approval.votes.length > 0 && ` (${approval.votes.map((one) => one.by).join(', ')})`}
              </span>
            )}
          </p>
          <Disconnected at={item.callerDisconnectedAt} />
          {alike.length > 0 && <Alike steps={alike} />}
        </section>
      </div>
      <footer>
        {fate ? (
          <Told fate={fate} executionId={executionId} />
        ) : mayVote ? (
          <Ballot item={item} setFate={setFate} again={again} />
        ) : (
          <p class="quiet">
            Waits for {voters(approval.eligible, approval.quorum)}.<Deputies of={approval} />
          </p>
        )}
        {!fate && <Left until={Date.parse(approval.expiresAt)} from={Date.parse(item.openedAt)} />}
      </footer>
    </article>
  );
}

const ALIKE: Record<AlikeStep['status'], string> = {
  waiting: 'has waited for',
  started: 'has been under way for',
  completed: 'was done',
  may_have_been_done: 'may have been done',
};

const DONE = new Set<AlikeStep['status']>(['completed', 'may_have_been_done']);

/** The same action with the same inputs: perhaps somebody asked twice. */
function Alike({ steps }: { steps: AlikeStep[] }) {
  return (
    <div class="alike">
      <h3>The same, with the same inputs</h3>
      <ul>
        {steps.map(({ executionId, stepId, status, since }) => (
          <li key={`${executionId} ${stepId}`}>
            <a href={`/executions/${executionId}?step=${encodeURIComponent(stepId)}`}>
              {ALIKE[status] ?? status} <Age at={since} />
              {DONE.has(status) && ' ago'}
            </a>
          </li>
        ))}
      </ul>
    </div>
  );
}

function Left({ until, from }: { until: number; from: number }) {
  const now = useNow();
  const left = until - now;
  return (
    <p class={left < (until - from) / 8 ? 'left soon' : 'left'}>
      <progress max={until - from} value={Math.max(0, left)} aria-label="Time left to vote" />
      {left > 0 ? `${age(left)} left` : 'The time is over'}
    </p>
  );
}

function Told({ fate, executionId }: { fate: Fate; executionId: string }) {
  const words =
    fate.kind === 'counted'
      ? fate.choice === 'approve'
        ? 'You approved this.'
        : 'You rejected this.'
      : fate.words;
  return (
    <p class="told" role="status">
      <Signal tone={fate.kind === 'counted' ? (fate.choice === 'approve' ? 'done' : 'refused') : 'held'} />
      {words} <a href={`/executions/${executionId}`}>See what happens</a>
    </p>
  );
}

interface SeveralProps {
  choice: Choice;
  items: ApprovalSummary[];
  setFate: (id: string, fate: Fate) => void;
  close: () => void;
}

function Several({ choice, items, setFate, close }: SeveralProps) {
  // The list stays as it was when the dialog opened.
  const [asked] = useState(items);
  const [note, setNote] = useState('');
  const [outcomes, setOutcomes] = useState<Outcome[]>();
  const isApproval = choice === 'approve';
  const word = isApproval ? 'Approve' : 'Reject';
  const run = async (event: Event) => {
    event.preventDefault();
    if (outcomes) return;
    const told: Outcome[] = [];
    setOutcomes([]);
    for (const item of asked) {
      const outcome = await vote(item, choice, note);
      told.push(outcome);
      if (outcome.kind !== 'refused') setFate(item.approval.blockId, outcome);
      setOutcomes([...told]);
    }
  };
  const counted = outcomes?.filter(({ kind }) => kind === 'counted').length ?? 0;
  const isOver = outcomes?.length === asked.length;
  return (
    <Dialog
      title={isOver ? `${counted} of ${asked.length} votes counted` : `${word} ${asked.length}?`}
      close={close}
    >
      <form onSubmit={run}>
        <ul class="several">
          {asked.map((item, index) => {
            const outcome = outcomes?.[index];
            return (
              <li key={item.approval.blockId}>
                <b>{item.stepId}</b>
                <span>
                  <Line text={item.text ?? item.uses ?? ''} />
                </span>
                <b class="amount">{item.amount ? money(item.amount) : ''}</b>
                {outcome && <em>{outcome.kind === 'counted' ? 'Counted' : outcome.words}</em>}
              </li>
            );
          })}
        </ul>
        {outcomes ? (
          <progress max={asked.length} value={outcomes.length} aria-label="Progress" />
        ) : (
          <label class="field">
            {isApproval ? 'A note for all of them, if you like' : 'Why not?'}
            <input
              value={note}
              maxLength={1000}
              required={!isApproval}
              onInput={(event) => setNote(event.currentTarget.value)}
            />
          </label>
        )}
        <div class="actions">
          <button type="button" onClick={close}>
            {isOver ? 'Done' : 'Back'}
          </button>
          {!outcomes && (
            <button type="submit" class={choice}>
              {word} {asked.length}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}
