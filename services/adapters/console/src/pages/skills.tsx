import { useMemo, useState } from 'preact/hooks';
import { address, may } from '../api/client';
import { type Connection, listConnections } from '../api/connections';
import { allPages, invoke } from '../api/invoke';
import { activePolicy } from '../api/policy';
import { ownersHealth } from '../api/voters';
import { managedBy } from '../model/managed';
import { isBuiltIn } from '../model/setup';
import { PageHeader } from '../parts/page-header';
import { WhoCan } from '../parts/who-can';
import '../styles/skills.css';
import type { ActionSummary, SkillSummary, UntrustedSkill } from '../api/types';
import { type ServerState, serverState } from '../model/health';
import { sentenceCase } from '../model/labels';
import { type Manifest, parseManifest } from '../model/manifest';
import { entriesNaming } from '../model/rules';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { Risk } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { Message, UntrustedText } from '../parts/untrusted-text';
import { UploadButton } from '../parts/upload-button';
import { setQuery, useLocation, withQuery } from '../router';
import { ConnectTools, RemoveConnection } from './skills/connect';
import { DisableSkill } from './skills/disable';
import { Effect } from './skills/effect';
import { InstallSkill } from './skills/install';
import { Schema } from './skills/schema';

/** Built-in skills have no installation time. */
const canBeDisabled = ({ status, installedAt, shared }: SkillSummary) =>
  !shared && status === 'installed' && Boolean(installedAt);

export function Skills() {
  const url = useLocation();
  const search = url.searchParams.get('text') ?? '';
  const [manifest, setManifest] = useState<Manifest>();
  const [disabling, setDisabling] = useState('');
  const [isConnecting, setConnecting] = useState(false);
  const [removing, setRemoving] = useState<Connection>();
  const [uploadFailure, setUploadFailure] = useState('');
  const [change, setChange] = useState<{ message: string; position: string | undefined }>();
  const onDone = (message: string, position: string | undefined) => setChange({ message, position });
  const { value, error, isLoading, reload } = useLoad(`skills ${change?.position}`, async (signal) => {
    // The catalog is small, and search needs all of it.
    const query = { limit: 200, atLeast: change?.position };
    const [skills, actions, policy] = await Promise.all([
      allPages('skill.list', { ...query, includeDisabled: true }, signal),
      allPages('action.list', query, signal),
      activePolicy(),
    ]);
    return {
      skills: skills.flatMap(({ items }) => items),
      actions: actions.flatMap(({ items }) => items),
      bundle: policy?.bundle,
      untrusted: skills.flatMap((page) => page.untrusted ?? []),
    };
  });
  const { value: connections } = useLoad(`connections ${change?.message}`, listConnections);
  const { value: health } = useLoad(`health ${change?.position}`, async (signal) =>
    may('health.read') ? invoke('health.get', {}, signal) : ownersHealth(),
  );
  const managed = managedBy(value?.bundle);
  const upload = (text: string) => {
    const uploaded = parseManifest(text);
    if (managed.skills.includes(uploaded.skill.key)) {
      throw new Error(`\`${managed.file}\` manages \`${uploaded.skill.key}\`. Edit that file instead.`);
    }
    setManifest(uploaded);
  };
  const shown = useMemo(() => {
    const { skills = [], actions = [] } = value ?? {};
    const wanted = search.toLowerCase();
    const keys = [...new Set([...skills, ...actions].map((one) => one.skillKey))].sort();
    const rank = (key: string) => Number(!actions.some(({ skillKey }) => skillKey === key));
    keys.sort((one, other) => rank(one) - rank(other));
    return keys.flatMap((key) => {
      const own = actions.filter((action) => action.skillKey === key);
      const matching = own.filter(({ uses, description, labels }) =>
        `${uses} ${description} ${labels.join(' ')}`.toLowerCase().includes(wanted),
      );
      if (matching.length === 0 && !key.includes(wanted)) return [];
      return [{ key, versions: skills.filter((skill) => skill.skillKey === key), actions: matching }];
    });
  }, [value, search]);
  const chosen = url.searchParams.get('action');
  const [isBuiltInOpen, setBuiltInOpen] = useState(isBuiltIn(chosen ?? ''));
  const untrusted = (key: string) => value?.untrusted.filter((skill) => skill.skillKey === key) ?? [];
  const isDenied = ({ skillKey, version }: ActionSummary) =>
    untrusted(skillKey).some((skill) => skill.isDenied && skill.version === version);
  const source = (key: string, versions: SkillSummary[]) => {
    const connection = connections?.find(({ skills }) => skills.includes(key));
    if (managed.skills.includes(key)) {
      return (
        <p>
          To change these tools, edit <code>{managed.file}</code>
        </p>
      );
    }
    if (connection) {
      return (
        <>
          <p>{connection.origin ?? 'Its saved address and token cannot be decrypted.'}</p>
          {may('skill.install') && may('skill.disable') && (
            <button type="button" aria-label={`Remove ${key}`} onClick={() => setRemoving(connection)}>
              Remove…
            </button>
          )}
        </>
      );
    }
    if (isBuiltIn(key)) return null;
    return (
      <>
        {versions.map(({ version, manifestDigest, status }) => (
          <span key={`${version} ${manifestDigest}`} class={`version version-${status}`}>
            {version}
            {status !== 'installed' && ` ${status}`}
          </span>
        ))}
        <Publisher
          skill={versions.find(({ status }) => status === 'installed')}
          isTrusted={untrusted(key).length === 0}
        />
        {may('skill.disable') && versions.some(canBeDisabled) && (
          <button type="button" aria-label={`Disable ${key}`} onClick={() => setDisabling(key)}>
            Disable…
          </button>
        )}
      </>
    );
  };
  const section = ({ key, versions, actions }: (typeof shown)[number]) => (
    <section key={key} class="skill">
      <header>
        <h2>{key}</h2>
        {actions.length === 0 && !search && <span class="version version-disabled">not in use</span>}
        {source(key, versions)}
      </header>
      {untrusted(key).map((skill) => (
        <TrustWarning key={`${skill.version} ${skill.isShared}`} skill={skill} />
      ))}
      <ServerProblem name={key} state={serverState(health, key)} />
      <ul>
        {actions.map((action) => (
          <li key={action.uses} class={chosen === action.uses ? 'open' : undefined} data-row>
            <a
              href={withQuery(url, { action: chosen === action.uses ? null : action.uses })}
              aria-expanded={chosen === action.uses}
            >
              <b>{action.action}</b>
              <span class="action-about">
                {action.description && <UntrustedText text={action.description} />}
              </span>
              <Effect effect={action.effect} />
              <Risk tier={action.risk} isShort />
              <Availability
                isDenied={isDenied(action)}
                action={action}
                server={serverState(health, key)}
                isUnknown={!health && managed.skills.includes(key)}
              />
            </a>
            {chosen === action.uses && (
              <div class="schemas">
                <Schema title="Inputs" schema={action.input} />
                <Schema title="Output" schema={action.output} />
                {may('intent.submit') && !action.runsInCaller && (
                  <p>
                    <a class="button" href={address('/executions/new', { action: action.uses })}>
                      Try tool
                    </a>
                  </p>
                )}
              </div>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
  const builtIn = shown.filter(({ key }) => isBuiltIn(key));
  const connected = shown.filter(({ key }) => !isBuiltIn(key));
  return (
    <>
      <PageHeader
        title="Tools"
        description="What agents can call, and the effect of each call."
        actions={
          <>
            <WhoCan grant="skill.install" to="connect tools" />
            <search class="search">
              <input
                type="search"
                placeholder="Search tools"
                aria-label="Search tools"
                value={search}
                onInput={(event) => setQuery({ text: event.currentTarget.value })}
              />
            </search>
            {may('skill.install') && (
              <>
                <UploadButton
                  label="Upload manifest…"
                  accept=".json"
                  onText={upload}
                  setFailure={setUploadFailure}
                />
                <button type="button" class="main" onClick={() => setConnecting(true)}>
                  Connect tools…
                </button>
              </>
            )}
          </>
        }
      />
      {isConnecting && <ConnectTools onDone={onDone} close={() => setConnecting(false)} />}
      {removing && (
        <RemoveConnection
          connection={removing}
          namedBy={entriesNaming(value?.bundle, removing.name)}
          onDone={onDone}
          close={() => setRemoving(undefined)}
        />
      )}
      {uploadFailure && (
        <p class="note settings-banner" role="alert">
          <Message text={uploadFailure} />
        </p>
      )}
      <div role="status">{change && <p class="note settings-banner settings-info">{change.message}</p>}</div>
      {manifest && <InstallSkill manifest={manifest} onDone={onDone} close={() => setManifest(undefined)} />}
      {disabling && (
        <DisableSkill
          skillKey={disabling}
          skills={value?.skills ?? []}
          onDone={onDone}
          close={() => setDisabling('')}
        />
      )}
      {error !== undefined && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton />}
      {value && (search ? shown : connected).length === 0 && (
        <EmptyState title={search ? 'No matching tools' : 'No tools yet'}>
          {!search && 'Tools come from an MCP server or an API.'}
        </EmptyState>
      )}
      {connected.map(section)}
      {builtIn.length > 0 && (
        <details
          class="built-in-tools"
          open={isBuiltInOpen || search !== ''}
          onToggle={(event) => search || setBuiltInOpen(event.currentTarget.open)}
        >
          <summary>Built-in tools ({builtIn.flatMap(({ actions }) => actions).length})</summary>
          {builtIn.map(section)}
        </details>
      )}
    </>
  );
}

interface AvailabilityProps {
  isDenied: boolean;
  action: ActionSummary;
  server: ServerState | undefined;
  /** Whether the viewer cannot read the state of a project's server. Its runner is connected even if it has failed. */
  isUnknown: boolean;
}

function Availability({ isDenied, action, server, isUnknown }: AvailabilityProps) {
  if (isDenied) return <span class="served served-not">denied</span>;
  if (action.isToolChanged) return <span class="served served-not">changed</span>;
  if (action.isServed === false || server?.isDown) return <span class="served served-not">offline</span>;
  return <span class="served">{action.isServed && !isUnknown && 'available'}</span>;
}

function ServerProblem({ name, state }: { name: string; state: ServerState | undefined }) {
  if (!state) return null;
  return (
    <p class="note note-failed">
      <Message text={`\`${name}\` ${state.problem}`} />
    </p>
  );
}

function TrustWarning({ skill }: { skill: UntrustedSkill }) {
  return (
    <p class="note note-failed">
      <b>
        {skill.isShared ? 'Shared version' : 'Version'} {skill.version} is not trusted:
      </b>{' '}
      <Message text={`${skill.message}. ${sentenceCase(skill.advice)}`} />
    </p>
  );
}

function Publisher({ skill, isTrusted }: { skill: SkillSummary | undefined; isTrusted: boolean }) {
  if (!skill) return null;
  return (
    <p>
      {skill.publisher && (
        <>
          by <b>{skill.publisher}</b>
          {skill.verified && isTrusted && ', signature verified'}
        </>
      )}
      {skill.installedAt && (
        <>
          , installed <Timestamp at={skill.installedAt} />
        </>
      )}
    </p>
  );
}
