import type { Activity } from '../api/activity';
import { address, may } from '../api/client';
import { summaryOf } from '../model/call';
import { createdAt, totalsOf } from '../model/story';
import { CallTitle } from '../parts/call';
import { EmptyState } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { PeriodChoice, usePeriod } from '../parts/story/period-choice';
import { Coverage, Moved } from '../parts/story/totals';
import { useActivity } from '../parts/story/use-activity';
import { Age } from '../parts/time';
import { Line } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';
import { Agent } from './agent';

export function Agents() {
  const id = useLocation().searchParams.get('id');
  return id ? <Agent key={id} id={id} /> : <AgentList />;
}

/** Everyone who made calls in a period, most recently active first. It needs no access to the list of principals. */
function AgentList() {
  const url = useLocation();
  const { since, filter } = usePeriod('7d');
  const activity = useActivity(filter, { includeCalls: false });
  const byAgent = new Map<string, Activity[]>();
  for (const execution of activity.value?.executions ?? []) {
    if (!execution.actorId) continue;
    const known = byAgent.get(execution.actorId) ?? [];
    known.push(execution);
    byAgent.set(execution.actorId, known);
  }
  return (
    <>
      <PageHeader
        title="Agents"
        description="The agents and people that made calls in this period."
        actions={
          <>
            <PeriodChoice since={since} />
            {may('principal.manage') && (
              <a class="button" href="/setup">
                Add an agent
              </a>
            )}
          </>
        }
      />
      <Coverage activity={activity} />
      {activity.value && byAgent.size === 0 && (
        <EmptyState title={since === 'all' ? 'No agent has made a call yet' : 'No calls in this period'}>
          An agent appears here after its first call.{' '}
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
