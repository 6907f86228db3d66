import { useEffect } from 'preact/hooks';
import { get } from '../api/client';
import type { ServiceHealth } from '../api/types';
import { checkedIn, reportedProblems } from '../model/health';
import { sentenceCase, type Tone } from '../model/labels';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StatusBadge } from '../parts/status-icon';
import { Message } from '../parts/untrusted-text';

const POLL_INTERVAL_MS = 5000;

/** A description of each service, for users who do not know the services by name. */
const DESCRIPTIONS: Record<string, string> = {
  intake: 'accepts requests and votes',
  planner: 'creates plans',
  verifier: 'evaluates policy',
  executor: 'runs steps',
  projector: 'serves queries',
};

/** The backlog of events or messages that a service can have before it is reported as lagging. */
const LAG = 1000;

export function Health() {
  const { value, error, isLoading, reload } = useLoad('health', (signal) =>
    get<'health.get'>('/v1/health', {}, signal),
  );
  useEffect(() => {
    const poll = () => document.visibilityState === 'visible' && reload();
    const timer = setInterval(poll, POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [reload]);
  const services = value?.services ?? [];
  const unhealthy = services.filter((service) => healthLabel(service).tone === 'failed').length;
  const problems = reportedProblems(value ?? {});
  const verdict =
    unhealthy > 0
      ? `${unhealthy === 1 ? '1 service needs' : `${unhealthy} services need`} attention.`
      : problems.length > 0
        ? 'The services below are running, but there are problems.'
        : 'All services below are running.';
  const hosts = checkedIn(value ?? {}).map(([service, names]) => `${service} on ${names.join(' and ')}`);
  return (
    <>
      <PageHeader title="Health" description={value && verdict} />
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={5} />}
      {value && services.length === 0 && <EmptyState title="No services found" />}
      {problems.map((problem) => (
        <p key={problem} class="note note-failed">
          <Message text={problem} />
        </p>
      ))}
      <ul class="services">
        {services.map((service) => (
          <li key={service.service}>
            <header>
              <h2>{service.service}</h2>
              <p>{DESCRIPTIONS[service.service]}</p>
              <StatusBadge {...healthLabel(service)} />
            </header>
            <dl>
              <Metric
                name="Connections"
                value={service.connections}
                title="Broker connections. Each process has one or two."
              />
              <Metric name="Queued" value={service.waiting} title="Messages not yet delivered to a process" />
              <Metric
                name="In flight"
                value={service.underWay}
                title="Messages delivered but not yet processed"
              />
              <Metric
                name="Lag"
                value={service.behind}
                title="Events in the log that the service has not read yet"
              />
            </dl>
            {service.state === 'away' && (
              <p class="note note-failed">
                No process of this service is connected. Start one to resume where the service left off.
              </p>
            )}
            {Object.entries(service.reasons ?? {}).map(([topic, reason]) => (
              <p key={topic} class="note note-failed">
                <Message text={sentenceCase(reason)} />
              </p>
            ))}
          </li>
        ))}
      </ul>
      {hosts.length > 0 && (
        <p>
          These have checked in: {hosts.join(', ')}. To check the gateways, the tools and the backup, run{' '}
          <code>controlplane doctor</code>.
        </p>
      )}
    </>
  );
}

function healthLabel({ state, reasons, waiting, behind }: ServiceHealth): { tone: Tone; label: string } {
  if (state === 'away') return { tone: 'failed', label: 'Offline' };
  if (Object.keys(reasons ?? {}).length > 0) return { tone: 'failed', label: 'Not ready' };
  if (Math.max(waiting ?? 0, behind ?? 0) > LAG) return { tone: 'held', label: 'Catching up' };
  return state === 'running' ? { tone: 'done', label: 'Running' } : { tone: 'idle', label: 'Unknown' };
}

function Metric({ name, value, title }: { name: string; value: number | null | undefined; title?: string }) {
  if (value === null || value === undefined) return null;
  return (
    <div title={title}>
      <dt>{name}</dt>
      <dd>{value.toLocaleString('en')}</dd>
    </div>
  );
}
