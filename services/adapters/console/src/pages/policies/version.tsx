import { useState } from 'preact/hooks';
import { address, get, may } from '../../api/client';
import type { Bundle, BundleSummary } from '../../api/types';
import { diffsOf, textsOf } from '../../model/policy-draft';
import { Cedar } from '../../parts/cedar';
import { Diff } from '../../parts/diff';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../../parts/load';
import { PageHeader } from '../../parts/page-header';
import { LoadStatus } from '../../parts/settings';
import { go, useLocation, withQuery } from '../../router';
import '../../styles/policy-editor.css';
import { mayRestore, Restore, VersionAuthor, VersionStatus, VersionTitle } from './history';

/** The `file` value of the changes tab. It cannot collide with a file name. */
const CHANGES = '*';

interface Props {
  hash: string;
  activeHash: string | undefined;
  versions: BundleSummary[];
  reload: () => void;
}

/** One version of the policy, in Cedar. */
export function Version({ hash, activeHash, versions, reload }: Props) {
  const url = useLocation();
  const [isRestoring, setRestoring] = useState(false);
  const text = useLoad(`${hash} ${activeHash}`, (signal) =>
    get<'policy.get'>(`/v1/policies/${encodeURIComponent(hash)}`, {}, signal),
  );
  if (!text.value) return <LoadStatus of={text} />;
  const { bundle, findings } = text.value;
  // The same bundle can be activated several times.
  const requestedAt = url.searchParams.get('at') ?? text.value.summary.requestedAt;
  const at = versions.findIndex((it) => it.hash === hash && it.requestedAt === requestedAt);
  const version = versions[at] ?? text.value.summary;
  const earlier = at < 0 ? [] : versions.slice(at + 1);
  const previous = earlier.find(({ status }) => status === 'replaced' || status === 'active');
  const files = Object.entries(bundle.policies ?? {});
  const chosen = url.searchParams.get('file');
  const file = files.find(([name]) => name === chosen) ?? files[0];
  const showsChanges = chosen === CHANGES && previous !== undefined;
  const onActivated = () => {
    reload();
    go('/policies');
  };
  return (
    <>
      <PageHeader
        title="Advanced policy (Cedar)"
        description={
          <>
            <VersionTitle version={version} />, <VersionAuthor version={version} />. Version{' '}
            <code>{hash.slice(0, 12)}</code>
          </>
        }
        actions={
          <>
            <VersionStatus version={version} />
            <a href="/policies">Back to rules</a>
            <a
              class="button"
              href={address('/policies', { edit: 1, bundle: hash === activeHash ? null : hash })}
            >
              {may('policy.activate') ? 'Edit Cedar' : 'Simulate changes…'}
            </a>
            {mayRestore(version, activeHash) && (
              <button type="button" class="main" onClick={() => setRestoring(true)}>
                Restore this version…
              </button>
            )}
          </>
        }
      />
      {findings.length > 0 && (
        <ul class="note settings-banner">
          {findings.map(({ path, message }) => (
            <li key={`${path} ${message}`}>
              <code>{path}</code> {message}
            </li>
          ))}
        </ul>
      )}
      <section class="bundle" aria-label="Policy source">
        <Thresholds bundle={bundle} />
        <nav class="files" aria-label="Files">
          {previous && (
            <a href={withQuery(url, { file: CHANGES })} aria-current={showsChanges ? 'true' : undefined}>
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
        {showsChanges && <Changes now={bundle} previous={previous.hash} />}
        {!showsChanges && file && <Cedar source={file[1]} />}
      </section>
      {isRestoring && (
        <Restore version={version} onActivated={onActivated} close={() => setRestoring(false)} />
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
