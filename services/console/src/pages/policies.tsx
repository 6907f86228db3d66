import { address, get, may } from '../api/client';
import { allPages } from '../api/invoke';
import type { Bundle, BundleSummary } from '../api/types';
import type { Tone } from '../model/labels';
import { diffsOf, textsOf } from '../model/policy-draft';
import { Cedar } from '../parts/cedar';
import { Diff } from '../parts/diff';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { StatusBadge } from '../parts/plan-timeline';
import { Timestamp } from '../parts/time';
import { useLocation, withQuery } from '../router';

const STATES: Record<BundleSummary['status'], { tone: Tone; label: string }> = {
  active: { tone: 'done', label: 'Active' },
  requested: { tone: 'active', label: 'Validating' },
  replaced: { tone: 'idle', label: 'Replaced' },
  refused: { tone: 'refused', label: 'Rejected' },
};

/** The `file` value of the changes tab. It cannot collide with a file name. */
const CHANGES = '*';

export function Policies() {
  const url = useLocation();
  const list = useLoad('policies', (signal) => get<'policy.list'>('/v1/policies', { limit: 100 }, signal));
  const requestedHash = url.searchParams.get('bundle');
  const active = list.value?.items.find(({ status }) => status === 'active');
  const hash = requestedHash ?? active?.hash ?? list.value?.items[0]?.hash;
  const text = useLoad(`policy ${hash}`, async (signal) =>
    hash ? get<'policy.get'>(`/v1/policies/${hash}`, {}, signal) : undefined,
  );
  const files = Object.entries(text.value?.bundle.policies ?? {});
  const chosen = url.searchParams.get('file');
  const file = files.find(([name]) => name === chosen) ?? files[0];
  const items = list.value?.items ?? [];
  const at = items.findIndex((bundle) => bundle.hash === hash);
  /** The bundle that was active before this one. */
  const previous = items.slice(at + 1).find(({ status }) => status === 'replaced' || status === 'active');
  const showsChanges = chosen === CHANGES && previous !== undefined;
  if (list.error) return <ErrorState error={list.error} retry={list.reload} />;
  if (!list.value) return <Skeleton />;
  return (
    <>
      <div class="page-head">
        <h1>Policies</h1>
        <a
          class="button"
          href={address('/policies', { edit: 1, bundle: hash === active?.hash ? null : hash })}
        >
          {may('policy.activate') ? 'Edit policy' : 'Simulate changes…'}
        </a>
      </div>
      {may('skill.read') && <UntrustedSkills />}
      {list.value.items.length === 0 ? (
        <EmptyState title="No active policy">
          Executions require an active policy. An administrator can write and activate one in the policy
          editor.
        </EmptyState>
      ) : (
        <div class="policies">
          <ol class="bundles" aria-label="Policy history">
            {list.value.items.map((bundle) => (
              <li key={`${bundle.hash} ${bundle.requestedAt}`} data-row>
                <a
                  href={withQuery(url, { bundle: bundle.hash, file: null })}
                  aria-current={bundle.hash === hash ? 'true' : undefined}
                >
                  <StatusBadge {...(STATES[bundle.status] ?? { tone: 'idle', label: bundle.status })} />
                  <code>{bundle.hash.slice(0, 12)}</code>
                  <small>
                    by <b>{bundle.requestedBy}</b>, <Timestamp at={bundle.answeredAt ?? bundle.requestedAt} />
                    {bundle.replacedAt && (
                      <>
                        {' '}
                        until <Timestamp at={bundle.replacedAt} />
                      </>
                    )}
                  </small>
                </a>
              </li>
            ))}
          </ol>
          <section class="bundle" aria-label="Policy source">
            {text.error !== undefined && <ErrorState error={text.error} retry={text.reload} />}
            {!text.value && text.isLoading && <Skeleton />}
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
                  {previous && (
                    <a
                      href={withQuery(url, { file: CHANGES })}
                      aria-current={showsChanges ? 'true' : undefined}
                    >
                      Changes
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
                {showsChanges && <Changes now={text.value.bundle} previous={previous.hash} />}
                {!showsChanges && file && <Cedar source={file[1]} />}
              </>
            )}
          </section>
        </div>
      )}
    </>
  );
}

/** The diff between a bundle and its predecessor. */
function Changes({ now, previous }: { now: Bundle; previous: string }) {
  const { value, error, reload } = useLoad(`policy ${previous}`, (signal) =>
    get<'policy.get'>(`/v1/policies/${previous}`, {}, signal),
  );
  if (error) return <ErrorState error={error} retry={reload} />;
  if (!value) return <Skeleton />;
  const changed = diffsOf(textsOf(value.bundle), textsOf(now));
  if (changed.length === 0) return <EmptyState title="No changes" />;
  return (
    <>
      {changed.map((diff) => (
        <Diff key={diff.title} {...diff} />
      ))}
    </>
  );
}

/** Warns about installed skills that the active policy does not trust. */
function UntrustedSkills() {
  const { value = [] } = useLoad('skills', (signal) => allPages('skill.list', { limit: 200 }, signal));
  const keys = new Set(value.flatMap((page) => page.untrusted ?? []).map(({ skillKey }) => skillKey));
  if (keys.size === 0) return null;
  return (
    <p class="note untrusted-skills">
      The active policy does not trust these installed skills: {[...keys].join(', ')}.{' '}
      <a href="/skills">Review skills</a>
    </p>
  );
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
