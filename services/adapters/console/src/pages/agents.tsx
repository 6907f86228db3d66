import { useState } from 'preact/hooks';
import type { Activity } from '../api/activity';
import { address, may } from '../api/client';
import { allPages } from '../api/invoke';
import { summaryOf } from '../model/call';
import { createdAt, totalsOf } from '../model/story';
import { CallTitle } from '../parts/call';
import { EmptyState, ErrorState, useLoad } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { PeriodChoice, usePeriod } from '../parts/story/period-choice';
import { Coverage, Moved } from '../parts/story/totals';
import { useActivity } from '../parts/story/use-activity';
import { Age } from '../parts/time';
import { Line } from '../parts/untrusted-text';
import { WhoCan } from '../parts/who-can';
import { useLocation, withQuery } from '../router';
import { type Issued, IssuedToken } from './admin/issued-token';
import { AddAgent } from './admin/user-forms';
import { Agent } from './agent';

export function Agents() {
  const id = useLocation().searchParams.get('id');
  return id ? <Agent key={id} id={id} /> : <AgentList />;
}

async function registeredAgents(signal: AbortSignal): Promise<string[]> {
  if (!may('principal.read')) return [];
  const pages = await allPages('principal.list', { limit: 500 }, signal);
  return pages.flatMap(({ items }) => items.filter(({ type }) => type === 'agent').map(({ id }) => id));
}

/** Everyone who made calls in a period, most recently active first, and then the other registered agents. */
function AgentList() {
  const url = useLocation();
  const { since, filter } = usePeriod('7d');
  const activity = useActivity(filter, { includeCalls: false });
  const [isAdding, setAdding] = useState(false);
  const [issued, setIssued] = useState<Issued[]>([]);
  const registered = useLoad('agents', registeredAgents);
  const onIssued = (token: Issued) => {
    setIssued((before) => [token, ...before]);
    registered.reload();
  };
  const byAgent = new Map<string, Activity[]>();
  for (const execution of activity.value?.executions ?? []) {
    if (!execution.actorId) continue;
    const known = byAgent.get(execution.actorId) ?? [];
    known.push(execution);
    byAgent.set(execution.actorId, known);
  }
  if (activity.value) {
    for (const id of registered.value ?? []) byAgent.set(id, byAgent.get(id) ?? []);
  }
  return (
    <>
      <PageHeader
        title="Agents"
        description="What each agent and person did in this period."
        actions={
          <>
            <WhoCan grant="principal.manage" to="add agents" />
            <PeriodChoice since={since} />
            {may('principal.manage') && (
              <button type="button" class="main" onClick={() => setAdding(true)}>
                Add an agent…
              </button>
            )}
          </>
        }
      />
      {isAdding && <AddAgent onIssued={onIssued} close={() => setAdding(false)} />}
      {issued.map((one) => (
        <IssuedToken
          key={one.token}
          issued={one}
          dismiss={() => setIssued(issued.filter((it) => it !== one))}
        />
      ))}
      {registered.error !== undefined && <ErrorState error={registered.error} retry={registered.reload} />}
      <Coverage activity={activity} />
      {activity.value && byAgent.size === 0 && (
        <EmptyState title={since === 'all' ? 'No agent has made a call yet' : 'No calls in this period'}>
          An agent appears here {may('principal.read') ? 'once it is added' : 'after its first call'}.{' '}
          {since !== 'all' && <a href={withQuery(url, { since: 'all' })}>Show all agents</a>}
        </EmptyState>
      )}
      <ul class="agents">
        {[...byAgent].map(([id, executions]) => (
          <AgentRow
            key={id}
            {...{ id, executions, since }}
            isPartial={activity.value?.cursor !== undefined}
          />
        ))}
      </ul>
    </>
  );
}

interface RowProps {
  id: string;
  /** Newest first. */
  executions: Activity[];
  since: string;
  isPartial: boolean;
}

function AgentRow({ id, executions, since, isPartial }: RowProps) {
  const totals = totalsOf(executions);
  const [latest] = executions;
  const count = (value: number) => `${value.toLocaleString('en')}${isPartial ? '+' : ''}`;
  return (
    <li data-row>
      <div>
        <h2>
          <a href={address('/agents', { id, since })}>
            <Line text={id} />
          </a>
        </h2>
        {!latest && <p>{isPartial ? 'No recent calls' : 'No calls in this period'}</p>}
        {latest && (
          <p>
            <Age at={+createdAt(latest)} /> ago: <CallTitle call={summaryOf(latest)} />
          </p>
        )}
      </div>
      <dl>
        <div>
          <dt>Calls</dt>
          <dd>{count(totals.calls)}</dd>
        </div>
        <div>
          <dt>Stopped</dt>
          <dd>{count(totals.stopped)}</dd>
        </div>
        <div>
          <dt>Need attention</dt>
          <dd>{count(totals.attention)}</dd>
        </div>
        <div>
          <dt>Money moved{isPartial && ', at least'}</dt>
          <dd>
            <Moved totals={totals} />
          </dd>
        </div>
      </dl>
    </li>
  );
}
