import { useRef, useState } from 'preact/hooks';
import { get, Problem, request, wordsOf } from '../api/client';
import { type Json, printJson } from '../api/json';
import type { Bundle, ChangedVerdict, Finding, Ruling, Simulation } from '../api/types';
import { RISK } from '../model/words';
import { highlighted } from '../parts/cedar';
import { Empty, Trouble, useLoad, Waiting } from '../parts/load';
import { Message } from '../parts/said';
import { When } from '../parts/time';
import { useTitles } from '../parts/titles';
import { useLocation, withQuery } from '../router';

/** Executions that are judged in one request. */
const PAGE = 100;
const DEPTHS = [100, 1000, 10_000];

const VERDICTS: Record<Ruling['verdict'], string> = {
  autonomous: 'runs by itself',
  assist: 'needs people',
  blocked: 'is blocked',
};

interface Outcome extends Omit<Simulation, 'hash' | 'nextCursor'> {
  isOver: boolean;
}

const NOTHING: Outcome = { judged: 0, provisional: 0, changed: [], notJudged: [], isOver: false };

/** The verdicts of a changed policy on everything that was asked so far. Nothing is decided by it. */
export function WhatIf() {
  const url = useLocation();
  const hash = url.searchParams.get('bundle');
  const { value, error, reload } = useLoad(`what if ${hash}`, (signal) =>
    get<{ bundle: Bundle }>(hash ? `/v1/policies/${hash}` : '/v1/policy.get', {}, signal),
  );
  if (error) return <Trouble error={error} retry={reload} />;
  return (
    <>
      <div class="page-head">
        <h1>What if the policy were different?</h1>
        <a class="button" href={withQuery(url, { try: null, file: null })}>
          Back to the policies
        </a>
      </div>
      {value ? <Try key={hash} bundle={value.bundle} /> : <Waiting />}
    </>
  );
}

function Try({ bundle }: { bundle: Bundle }) {
  const [policies, setPolicies] = useState(bundle.policies ?? {});
  const [thresholds, setThresholds] = useState<Record<string, string>>(
    Object.fromEntries(Object.entries(bundle.thresholds ?? {}).map(([name, value]) => [name, String(value)])),
  );
  const [chosen, choose] = useState(Object.keys(policies)[0] ?? '');
  const [depth, setDepth] = useState(DEPTHS[0] ?? PAGE);
  const [outcome, setOutcome] = useState<Outcome>();
  const [trouble, setTrouble] = useState<{ words: string; findings: Finding[] }>();
  const running = useRef<AbortController | undefined>(undefined);
  const original = bundle.policies ?? {};
  const edited = Object.keys(policies).filter((name) => policies[name] !== original[name]);
  const isBusy = outcome !== undefined && !outcome.isOver;

  const judge = async () => {
    running.current?.abort();
    const control = new AbortController();
    running.current = control;
    setTrouble(undefined);
    let sum = NOTHING;
    setOutcome(sum);
    // Thresholds keep every digit, so they are written as they were typed.
    const numbers = Object.entries(thresholds).map(
      ([name, value]) => `${JSON.stringify(name)}:${value || 0}`,
    );
    const rest = printJson({ ...bundle, policies, thresholds: null } as unknown as Json);
    const candidate = rest.replace('"thresholds": null', `"thresholds": {${numbers.join()}}`);
    try {
      let cursor: string | null | undefined;
      do {
        const more = cursor ? `,"cursor":${JSON.stringify(cursor)}` : '';
        const body = `{"limit":${PAGE}${more},"bundle":${candidate}}`;
        const page = await request<Simulation>('POST', '/v1/policy.simulate', body, control.signal);
        sum = {
          judged: sum.judged + page.judged,
          provisional: sum.provisional + page.provisional,
          changed: [...sum.changed, ...page.changed],
          notJudged: [...sum.notJudged, ...page.notJudged],
          isOver: false,
        };
        setOutcome(sum);
        cursor = page.nextCursor;
      } while (cursor && sum.judged + sum.notJudged.length < depth);
      setOutcome({ ...sum, isOver: true });
    } catch (error) {
      if (control.signal.aborted) return;
      setOutcome(undefined);
      setTrouble({ words: wordsOf(error), findings: error instanceof Problem ? error.findings : [] });
    }
  };
  const stop = () => {
    running.current?.abort();
    setOutcome((before) => before && { ...before, isOver: true });
  };

  return (
    <div class="try">
      <section aria-label="The candidate" class="bundle">
        {Object.keys(thresholds).length > 0 && (
          <div class="thresholds">
            {Object.entries(thresholds).map(([name, value]) => (
              <label key={name}>
                {name}
                <input
                  inputMode="numeric"
                  pattern="-?\d+"
                  value={value}
                  onInput={(event) => {
                    const typed = event.currentTarget.value.replace(/[^\d-]/g, '');
                    setThresholds({ ...thresholds, [name]: typed });
                  }}
                />
              </label>
            ))}
          </div>
        )}
        <nav class="files" aria-label="Files">
          {Object.keys(policies).map((name) => (
            <button
              key={name}
              type="button"
              class="plain"
              aria-current={name === chosen ? 'true' : undefined}
              onClick={() => choose(name)}
            >
              {name}
              {edited.includes(name) && <i title="Changed" />}
            </button>
          ))}
        </nav>
        <div class="editor">
          <pre class="cedar" aria-hidden="true">
            <code>{highlighted(`${policies[chosen] ?? ''}\n`)}</code>
          </pre>
          <textarea
            aria-label={`The text of ${chosen}`}
            spellcheck={false}
            value={policies[chosen] ?? ''}
            onInput={(event) => setPolicies({ ...policies, [chosen]: event.currentTarget.value })}
          />
        </div>
      </section>
      <section class="outcome" aria-label="What would change">
        <div class="outcome-ask">
          <label>
            Judge again the last{' '}
            <select value={depth} onChange={(event) => setDepth(Number(event.currentTarget.value))}>
              {DEPTHS.map((count) => (
                <option key={count} value={count}>
                  {count.toLocaleString('en')}
                </option>
              ))}
            </select>
          </label>
          {isBusy ? (
            <button type="button" onClick={stop}>
              Stop
            </button>
          ) : (
            <button type="button" class="main" onClick={judge}>
              Judge history
            </button>
          )}
        </div>
        {trouble && (
          <div class="trouble" role="alert">
            <strong>This policy cannot judge</strong>
            <p>
              <Message text={trouble.words} />
            </p>
            <ul>
              {trouble.findings.map((finding) => (
                <li key={`${finding.path} ${finding.message}`}>
                  <code>{finding.path}</code> <Message text={finding.message} />
                </li>
              ))}
            </ul>
          </div>
        )}
        {!outcome && !trouble && (
          <Empty title="Change the text, and judge again">
            Every plan on record is judged by your version, from the facts of its time. Nothing is decided by
            it, and nothing is stored.
          </Empty>
        )}
        {outcome && <Changes outcome={outcome} />}
      </section>
    </div>
  );
}

const SHOWN = 50;

function Changes({ outcome }: { outcome: Outcome }) {
  const [count, setCount] = useState(SHOWN);
  const { judged, provisional, changed, notJudged, isOver } = outcome;
  const looser = changed.filter(({ change }) => change === 'looser');
  // What would no longer be stopped matters most.
  const sorted = [...looser, ...changed.filter(({ change }) => change !== 'looser')];
  const shown = sorted.slice(0, count);
  const titles = useTitles(shown.map(({ executionId }) => executionId));
  const words = (value: number) => value.toLocaleString('en');
  return (
    <>
      <dl class="tally" aria-live="polite">
        <div>
          <dt>{isOver ? 'Judged again' : 'Judging…'}</dt>
          <dd>{words(judged)}</dd>
        </div>
        <div class={looser.length > 0 ? 'tally-looser' : undefined}>
          <dt>Less strict</dt>
          <dd>{words(looser.length)}</dd>
        </div>
        <div>
          <dt>Stricter</dt>
          <dd>{words(changed.length - looser.length)}</dd>
        </div>
        <div>
          <dt>The same</dt>
          <dd>{words(judged - changed.length)}</dd>
        </div>
      </dl>
      {isOver && changed.length === 0 && judged > 0 && (
        <Empty title="Nothing would change">All of them would be told the same.</Empty>
      )}
      {isOver && judged === 0 && <Empty title="There is nothing to judge yet" />}
      <ul class="changes">
        {shown.map((one) => (
          <Change key={one.executionId} change={one} title={titles.get(one.executionId)} />
        ))}
      </ul>
      {sorted.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + SHOWN)}>
          Show more of {words(sorted.length)}
        </button>
      )}
      {provisional > 0 && isOver && (
        <p class="quiet">
          {words(provisional)} of them have steps whose inputs were never known. Such steps may come out
          stricter.
        </p>
      )}
      {notJudged.length > 0 && (
        <details>
          <summary>{words(notJudged.length)} could not be judged</summary>
          <ul class="reasons">
            {[...new Set(notJudged.map(({ reason }) => reason))].map((reason) => (
              <li key={reason}>
                <Message text={reason} />
              </li>
            ))}
          </ul>
        </details>
      )}
    </>
  );
}

function Change({ change, title }: { change: ChangedVerdict; title: string | undefined }) {
  const steps = Object.entries(change.steps);
  return (
    <li class={`change-${change.change}`}>
      <a href={`/executions/${change.executionId}`}>{title ?? change.executionId}</a>
      <small>
        <When at={change.createdAt} />
      </small>
      {steps.slice(0, 5).map(([id, { was, now }]) => (
        <p key={id}>
          <bdi>{id}</bdi>
          <span>
            {VERDICTS[was.verdict]}
            {was.verdict === now.verdict && `, ${RISK[was.tier].toLowerCase()}`}
          </span>
          <span aria-hidden="true">→</span>
          <b>
            {VERDICTS[now.verdict]}
            {was.verdict === now.verdict && `, ${RISK[now.tier].toLowerCase()}`}
          </b>
        </p>
      ))}
      {steps.length > 5 && <p class="quiet">and {steps.length - 5} more steps</p>}
    </li>
  );
}
