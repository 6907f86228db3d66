import { get } from '../api/client';
import { type Json, printJson } from '../api/json';
import type { Bundle, BundleSummary, Finding, Page } from '../api/types';
import { changesOf, type Line } from '../model/diff';
import type { Tone } from '../model/words';
import { Cedar } from '../parts/cedar';
import { Empty, Trouble, useLoad, Waiting } from '../parts/load';
import { When } from '../parts/time';
import { Standing } from '../parts/track-map';
import { useLocation, withQuery } from '../router';

const STATES: Record<BundleSummary['status'], { tone: Tone; word: string }> = {
  active: { tone: 'done', word: 'Decides now' },
  requested: { tone: 'active', word: 'Being checked' },
  replaced: { tone: 'idle', word: 'Replaced' },
  refused: { tone: 'refused', word: 'Refused' },
};

/** The name under which the changes stand among the files. No file has it. */
const CHANGES = '*';

interface Text {
  bundle: Bundle;
  summary: BundleSummary;
  findings: Finding[];
}

export function Policies() {
  const url = useLocation();
  const list = useLoad('policies', (signal) =>
    get<Page<BundleSummary>>('/v1/policies', { limit: 100 }, signal),
  );
  const asked = url.searchParams.get('bundle');
  const active = list.value?.items.find(({ status }) => status === 'active');
  const hash = asked ?? active?.hash ?? list.value?.items[0]?.hash;
  const text = useLoad(`policy ${hash}`, async (signal) =>
    hash ? get<Text>(`/v1/policies/${hash}`, {}, signal) : undefined,
  );
  const files = Object.entries(text.value?.bundle.policies ?? {});
  const chosen = url.searchParams.get('file');
  const file = files.find(([name]) => name === chosen) ?? files[0];
  const items = list.value?.items ?? [];
  const at = items.findIndex((bundle) => bundle.hash === hash);
  /** The bundle that decided before this one. */
  const former = items.slice(at + 1).find(({ status }) => status === 'replaced' || status === 'active');
  const showsChanges = chosen === CHANGES && former !== undefined;
  if (list.error) return <Trouble error={list.error} retry={list.reload} />;
  if (!list.value) return <Waiting />;
  return (
    <>
      <div class="page-head">
        <h1>Policies</h1>
        {hash && (
          <a class="button" href={withQuery(url, { try: '1', bundle: hash })}>
            Try a change…
          </a>
        )}
      </div>
      {list.value.items.length === 0 ? (
        <Empty title="No policy is active">
          Nothing runs without one. An administrator activates one with{' '}
          <code>controlplane policy activate</code>.
        </Empty>
      ) : (
        <div class="policies">
          <ol class="bundles" aria-label="What decided, and when">
            {list.value.items.map((bundle) => (
              <li key={`${bundle.hash} ${bundle.requestedAt}`} data-row>
                <a
                  href={withQuery(url, { bundle: bundle.hash, file: null })}
                  aria-current={bundle.hash === hash ? 'true' : undefined}
                >
                  <Standing {...(STATES[bundle.status] ?? { tone: 'idle', word: bundle.status })} />
                  <code>{bundle.hash.slice(0, 12)}</code>
                  <small>
                    by <b>{bundle.requestedBy}</b>, <When at={bundle.answeredAt ?? bundle.requestedAt} />
                    {bundle.replacedAt && (
                      <>
                        {' '}
                        until <When at={bundle.replacedAt} />
                      </>
                    )}
                  </small>
                </a>
              </li>
            ))}
          </ol>
          <section class="bundle" aria-label="The text">
            {text.error !== undefined && <Trouble error={text.error} retry={text.reload} />}
            {!text.value && text.isLoading && <Waiting />}
            {text.value && (
              <>
                {text.value.findings.length > 0 && (
                  <ul class="note note-failed">
                    {text.value.findings.map((finding) => (
                      <li key={`${finding.path} ${finding.message}`}>
                        <code>{finding.path}</code> {finding.message}
                      </li>
                    ))}
                  </ul>
                )}
                <Thresholds bundle={text.value.bundle} />
                <nav class="files" aria-label="Files">
                  {former && (
                    <a
                      href={withQuery(url, { file: CHANGES })}
                      aria-current={showsChanges ? 'true' : undefined}
                    >
                      What changed
                    </a>
                  )}
                  {files.map(([name]) => (
                    <a
                      key={name}
                      href={withQuery(url, { file: name })}
                      aria-current={!showsChanges && name === file?.[0] ? 'true' : undefined}
                    >
                      {name}
                    </a>
                  ))}
                </nav>
                {showsChanges && <Changes now={text.value.bundle} former={former.hash} />}
                {!showsChanges && file && <Cedar source={file[1]} />}
              </>
            )}
          </section>
        </div>
      )}
    </>
  );
}

/** The differences between a bundle and the one before it. */
function Changes({ now, former }: { now: Bundle; former: string }) {
  const { value, error, reload } = useLoad(`policy ${former}`, (signal) =>
    get<Text>(`/v1/policies/${former}`, {}, signal),
  );
  if (error) return <Trouble error={error} retry={reload} />;
  if (!value) return <Waiting />;
  const changed = Object.entries(textsOf(now, value.bundle)).filter(([, lines]) => lines.length > 0);
  if (changed.length === 0) return <Empty title="Nothing is different" />;
  return (
    <>
      {changed.map(([name, lines]) => (
        <section key={name} class="diff" aria-label={name}>
          <h3>{name}</h3>
          <pre class="cedar" tabIndex={0}>
            {lines.map(({ kind, text }, at) => (
              <code key={at} class={`line-${kind}`}>
                {`${SIGNS[kind]} ${text}\n`}
              </code>
            ))}
          </pre>
        </section>
      ))}
    </>
  );
}

const SIGNS = { same: ' ', added: '+', removed: '−', skipped: '⋯' };

/** The changed lines of each file, and of everything else that a bundle has. */
function textsOf(now: Bundle, before: Bundle): Record<string, Line[]> {
  const rest = ({ policies: _, schema = '', ...others }: Bundle) => ({
    'thresholds and trust': printJson(others as unknown as Json),
    schema,
  });
  const texts = (bundle: Bundle): Record<string, string> => ({ ...bundle.policies, ...rest(bundle) });
  const [old, all] = [texts(before), texts(now)];
  const names = [...new Set([...Object.keys(all), ...Object.keys(old)])];
  return Object.fromEntries(names.map((name) => [name, changesOf(old[name] ?? '', all[name] ?? '')]));
}

function Thresholds({ bundle }: { bundle: Bundle }) {
  const thresholds = Object.entries(bundle.thresholds ?? {});
  const publishers = bundle.trust?.publishers ?? [];
  if (thresholds.length + publishers.length === 0) return null;
  return (
    <dl class="thresholds">
      {thresholds.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{String(value)}</dd>
        </div>
      ))}
      {publishers.length > 0 && (
        <div>
          <dt>trusted publishers</dt>
          <dd>{publishers.map(({ id }) => id).join(', ')}</dd>
        </div>
      )}
    </dl>
  );
}
