import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { address, may } from '../api/client';
import { allPages, invoke } from '../api/invoke';
import { activePolicy } from '../api/policy';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { Bundle, BundleSummary } from '../api/types';
import { managedBy } from '../model/managed';
import { type Rule, ruleSentence, rulesOf, without } from '../model/rules';
import { EmptyState, useLoad } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { LoadStatus } from '../parts/settings';
import { WhoCan } from '../parts/who-can';
import { useLocation } from '../router';
import '../styles/rules.css';
import { History } from './policies/history';
import { RuleForm } from './policies/rule-form';
import { RuleList } from './policies/rule-list';
import { RulesReview } from './policies/rules-review';
import { Version } from './policies/version';

export function Policies() {
  const { searchParams } = useLocation();
  const policy = useLoad('policy', async (signal) => {
    const active = await activePolicy(feedPosition() ?? undefined);
    const { items } = await invoke('policy.list', { limit: 100, atLeast: active?.position }, signal);
    return { active, versions: items };
  });
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.policy.')) && policy.reload(),
    restart: policy.reload,
  });
  if (!policy.value) return <LoadStatus of={policy} />;
  const { active, versions } = policy.value;
  const props = { versions, activeHash: active?.summary.hash, reload: policy.reload };
  const hash = searchParams.get('bundle') ?? (searchParams.has('file') ? props.activeHash : undefined);
  return hash ? <Version key={hash} hash={hash} {...props} /> : <Rules bundle={active?.bundle} {...props} />;
}

interface Props {
  bundle: Bundle | undefined;
  activeHash: string | undefined;
  versions: BundleSummary[];
  reload: () => void;
}

function Rules({ bundle, activeHash, versions, reload }: Props) {
  const [dialog, open] = useState<ComponentChild>(null);
  const rules = rulesOf(bundle);
  const managed = managedBy(bundle);
  const isManaged = managed.rules.length > 0;
  const mayEdit = may('policy.activate') && !isManaged;
  const dialogProps = { onActivated: reload, close: () => open(null) };
  const edit = (index?: number) =>
    open(<RuleForm rules={rules} index={index} teams={managed.teams} {...dialogProps} />);
  const remove = (rule: Rule) =>
    open(
      <RulesReview
        title="Remove this rule?"
        confirm="Remove rule"
        message={`Remove rule: ${ruleSentence(rule).text}`}
        edit={(current) => without(current, rule)}
        {...dialogProps}
      />,
    );
  return (
    <div class="rules-page">
      <PageHeader
        title="Rules"
        description="The first rule that matches a call decides whether it runs, needs approval or is denied."
        actions={
          <>
            <WhoCan grant="policy.activate" to="change rules" />
            <a class="button" href="/policies?edit=1">
              {may('policy.activate') ? 'Advanced: edit Cedar' : 'Simulate changes…'}
            </a>
            {mayEdit && (
              <button type="button" class="main" onClick={() => edit()}>
                Add rule…
              </button>
            )}
          </>
        }
      />
      {may('skill.read') && <UntrustedSkills />}
      {isManaged && (
        <p class="note settings-banner settings-info">
          These rules come from <code>{managed.file}</code>. To change them, edit that file.
        </p>
      )}
      <section class="settings" aria-label="Rules">
        {rules.length > 0 ? (
          <RuleList rules={rules} hash={activeHash} controls={mayEdit ? { edit, remove } : undefined} />
        ) : (
          <EmptyState title="No rules yet">
            A rule can allow small refunds, ask finance about large ones, or deny deleting files.
          </EmptyState>
        )}
        <p class="rules-rest">
          {activeHash ? (
            <>
              The <a href={address('/policies', { bundle: activeHash })}>advanced policy</a>, written in
              Cedar, decides all {rules.length > 0 && 'other '}calls. It can be stricter than a rule, for
              example about large payments.
            </>
          ) : (
            'No policy is active, so every call is denied. The first rule also activates the default policy.'
          )}
        </p>
      </section>
      {versions.length > 0 && <History versions={versions} onActivated={reload} />}
      {dialog}
    </div>
  );
}

/** Warns about installed skills that the active policy does not trust. */
function UntrustedSkills() {
  const { value = [] } = useLoad('skills', (signal) => allPages('skill.list', { limit: 200 }, signal));
  const keys = new Set(value.flatMap((page) => page.untrusted ?? []).map(({ skillKey }) => skillKey));
  if (keys.size === 0) return null;
  return (
    <p class="note settings-banner">
      The active policy does not trust these tools: {[...keys].join(', ')}. <a href="/skills">Review tools</a>
    </p>
  );
}
