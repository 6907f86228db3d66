import { allPages, invoke } from '../../api/invoke';
import type { Json } from '../../api/json';
import type { ActionSummary } from '../../api/types';
import { sentenceCase } from '../../model/labels';
import { compareActions, describeIssue, EFFECTS, type Manifest } from '../../model/manifest';
import { Diff } from '../../parts/diff';
import { FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Risk, StatusIcon } from '../../parts/status-icon';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import { Raw } from '../../parts/value';

const CHECKS = [
  ['signatureVerified', 'Valid signature', 'Signature not verified'],
  ['publisherTrusted', 'Trusted publisher', 'Publisher not trusted'],
  ['compatibilityVerified', 'Compatible', 'Compatibility not verified'],
] as const;

interface Props {
  manifest: Manifest;
  onDone: (message: string, position: string | undefined) => void;
  close: () => void;
}

export function InstallSkill({ manifest, onDone, close }: Props) {
  const { key: skillKey, version } = manifest.skill;
  const input = { skillKey, version, artifactDigest: manifest.artifact.digest, manifest };
  const review = useLoad('review', async (signal) => ({
    report: await invoke('skill.verify', input, signal),
    installed: (await allPages('action.list', { skillKey, limit: 200 }, signal)).flatMap(
      ({ items }) => items,
    ),
  }));
  const { report, installed = [] } = review.value ?? {};
  const issues = report?.issues ?? [];
  const needsReason = issues.length > 0 && issues.every((it) => it.isLowering);
  const isInstallable = report?.verified || needsReason;
  const install = async ({ text }: Values) => {
    const result = await invoke('skill.install', {
      ...input,
      loweringReason: text('loweringReason') || undefined,
    });
    if (result.status !== 'installed') {
      throw new Error(
        `The skill was not installed: ${result.issues?.map(describeIssue).join('; ') || `its status is ${result.status}`}.`,
      );
    }
    onDone(`Installed ${skillKey} ${version}.`, result.position);
  };
  return (
    <FormDialog
      title={`Review ${skillKey} ${version}`}
      confirm="Install tools"
      action={install}
      close={close}
      isDisabled={!isInstallable}
    >
      <div class="settings-review">
        <LoadStatus of={review} />
        {report && (
          <>
            <p>
              Published by{' '}
              <b>
                <UntrustedText text={manifest.publisher.id} />
              </b>
              , with provenance <UntrustedText text={manifest.publisher.provenance} />.
            </p>
            <p class="facts">
              {CHECKS.map(([check, passed, failed]) => (
                <span key={check} class="state">
                  <StatusIcon tone={report[check] ? 'done' : 'failed'} />
                  {report[check] ? passed : failed}
                </span>
              ))}
            </p>
          </>
        )}
        {issues.map((issue) => (
          <p key={issue.message} class="note">
            <Message text={sentenceCase(describeIssue(issue))} />
          </p>
        ))}
        {isInstallable && <Actions manifest={manifest} installed={installed} />}
        <details class="skill-manifest">
          <summary>Full manifest</summary>
          <Raw value={manifest as unknown as Json} />
        </details>
        {needsReason && (
          <TextField
            name="loweringReason"
            label="Reason for lowering the effect or risk"
            hint="Outside development, a second administrator must install the same manifest within seven days."
            isRequired
          />
        )}
      </div>
    </FormDialog>
  );
}

function Actions({ manifest, installed }: { manifest: Manifest; installed: ActionSummary[] }) {
  const { actions, removed } = compareActions(manifest, installed);
  const previous = installed[0]?.version;
  const playbooks = Object.keys(manifest.metadata?.playbooks ?? {});
  return (
    <>
      <ul class="settings-effects" aria-label="Actions">
        {actions.map(({ name, action, isNew, lines }) => (
          <li key={name}>
            <p class="facts">
              <b>{name}</b>
              <span class={`effect-${action.effect}`}>{EFFECTS[action.effect]}</span>
              <Risk tier={action.risk} />
              <span class="settings-tags">
                {action.labels?.map((label) => (
                  <UntrustedText key={label} text={label} />
                ))}
              </span>
              {previous && isNew && <span class="version">new</span>}
            </p>
            {action.description && <UntrustedText text={action.description} />}
            {lines.length > 0 && <Diff title={`Changes to ${name} since ${previous}`} lines={lines} />}
          </li>
        ))}
        {playbooks.length > 0 && (
          <li>
            Playbooks: <UntrustedText text={playbooks.join(', ')} />
          </li>
        )}
      </ul>
      {removed.length > 0 && (
        <p class="note settings-info">
          This version removes <b>{removed.map(({ action }) => action).join(', ')}</b>. Plans can still call
          removed actions through version {previous} or earlier, until you disable those versions.
        </p>
      )}
      {previous && (
        <small class="skill-manifest">
          The comparison covers descriptions, effects, risks, labels and schemas. Review other settings in the
          full manifest.
        </small>
      )}
    </>
  );
}
