import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { address, may, me } from '../../api/client';
import { invoke } from '../../api/invoke';
import { needsSecondPerson } from '../../api/policy';
import type { Bundle, BundleSummary } from '../../api/types';
import type { Tone } from '../../model/labels';
import { changesManaged, managedBy } from '../../model/managed';
import { previousVersion, restoreMessage, undoMessage } from '../../model/policy-history';
import { useLoad } from '../../parts/load';
import { Section } from '../../parts/settings';
import { StatusBadge } from '../../parts/status-icon';
import { Timestamp } from '../../parts/time';
import { UntrustedText } from '../../parts/untrusted-text';
import { ChangeReview, type Prepared } from './change-review';

const STATES: Record<BundleSummary['status'], { tone: Tone; label: string }> = {
  active: { tone: 'done', label: 'Active' },
  requested: { tone: 'active', label: 'Validating' },
  replaced: { tone: 'idle', label: 'Replaced' },
  refused: { tone: 'refused', label: 'Rejected' },
};

const PAGE = 8;

export const VersionStatus = ({ version }: { version: BundleSummary }) => (
  <StatusBadge {...(STATES[version.status] ?? { tone: 'idle', label: version.status })} />
);

export const VersionTitle = ({ version }: { version: BundleSummary }) => (
  <UntrustedText
    text={version.message ?? 'Policy change without a message'}
    length={Number.POSITIVE_INFINITY}
  />
);

export function VersionAuthor({ version }: { version: BundleSummary }) {
  return (
    <>
      by {version.requestedBy}, <Timestamp at={version.answeredAt ?? version.requestedAt} />
    </>
  );
}

export function mayRestore(version: BundleSummary, activeHash: string | undefined) {
  return may('policy.activate') && version.status === 'replaced' && version.hash !== activeHash;
}

interface DialogProps {
  version: BundleSummary;
  onActivated: () => void;
  close: () => void;
}

export function Restore({ version, ...props }: DialogProps) {
  return (
    <ChangeReview
      {...props}
      title="Restore this version, and undo all later changes?"
      confirm="Restore version"
      message={restoreMessage(version)}
      prepare={() => invoke('policy.prepare', { restore: version.hash })}
    />
  );
}

function Undo({ version, previous, ...props }: DialogProps & { previous: BundleSummary }) {
  const prepare = async (): Promise<Prepared> => {
    const prepared = await invoke('policy.prepare', { restore: previous.hash });
    if (prepared.basedOn !== version.hash) throw new Error('This is no longer the latest change.');
    return prepared;
  };
  return (
    <ChangeReview
      {...props}
      title="Undo this change?"
      confirm="Undo change"
      message={undoMessage(version, previous)}
      prepare={prepare}
    />
  );
}

/** A second administrator must activate exactly the bundle that the first one requested. */
function Confirm({ version, bundle, ...props }: DialogProps & { bundle: Bundle }) {
  const prepare = async (active: Bundle | undefined): Promise<Prepared> => {
    if (active && changesManaged(active, bundle)) {
      throw new Error(`This request comes from ${managedBy(active).file}. Apply that file to confirm it.`);
    }
    return { ...(await invoke('policy.prepare', { restore: version.hash })), bundle, kept: [] };
  };
  return (
    <ChangeReview
      {...props}
      title={`Confirm the change by ${version.requestedBy}?`}
      confirm="Confirm change"
      message={version.message ?? ''}
      prepare={prepare}
      showsSource
    />
  );
}

export function History({ versions, onActivated }: { versions: BundleSummary[]; onActivated: () => void }) {
  const [count, setCount] = useState(PAGE);
  const [dialog, open] = useState<ComponentChild>(null);
  const props = { onActivated, close: () => open(null) };
  const activeHash = versions.find(({ status }) => status === 'active')?.hash;
  const previous = previousVersion(versions);
  // Confirming an older request would also revert the changes after it.
  const [latest] = versions;
  const { value: request } = useLoad(`${latest?.hash} ${latest?.status}`, async (signal) =>
    latest?.status === 'refused' ? invoke('policy.get', { hash: latest.hash }, signal) : undefined,
  );
  const isWaiting = (version: BundleSummary) =>
    version === latest && request?.summary.hash === version.hash && needsSecondPerson(request.findings);
  // The log records a request for a second administrator as a rejection.
  const isConfirmed = (version: BundleSummary, newer: BundleSummary | undefined) =>
    version.status === 'refused' && newer?.hash === version.hash && newer.status !== 'refused';
  return (
    <Section title="History" about="Every change to the rules and the policy.">
      <ol aria-label="Policy history">
        {versions.slice(0, count).map((version, index) => (
          <li key={`${version.hash} ${version.requestedAt}`} class="settings-row version-row" data-row>
            <div class="settings-main">
              <a href={address('/policies', { bundle: version.hash, at: version.requestedAt, file: '*' })}>
                <VersionTitle version={version} />
              </a>
              <small>
                <VersionAuthor version={version} />
              </small>
            </div>
            {isWaiting(version) ? (
              <StatusBadge tone="person" label="Needs a second administrator" />
            ) : isConfirmed(version, versions[index - 1]) ? (
              <StatusBadge tone="idle" label="Confirmed above" />
            ) : (
              version.status !== 'replaced' && <VersionStatus version={version} />
            )}
            {request &&
              isWaiting(version) &&
              may('policy.activate') &&
              version.requestedBy !== me.value?.id && (
                <button
                  type="button"
                  onClick={() => open(<Confirm version={version} bundle={request.bundle} {...props} />)}
                >
                  Confirm…
                </button>
              )}
            {version.status === 'active' && previous && may('policy.activate') && (
              <button type="button" onClick={() => open(<Undo {...{ version, previous }} {...props} />)}>
                Undo…
              </button>
            )}
            {mayRestore(version, activeHash) && (
              <button type="button" onClick={() => open(<Restore version={version} {...props} />)}>
                Restore this version…
              </button>
            )}
          </li>
        ))}
      </ol>
      {versions.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + 5 * PAGE)}>
          Show older changes
        </button>
      )}
      {dialog}
    </Section>
  );
}
