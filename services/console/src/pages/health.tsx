import { useEffect, useState } from 'preact/hooks';
import { get, may } from '../api/client';
import type { ServiceHealth } from '../api/types';
import { sentenceCase, type Tone } from '../model/words';
import { Holds } from '../parts/holds';
import { Empty, Trouble, useLoad, Waiting } from '../parts/load';
import { Message } from '../parts/said';
import { Standing } from '../parts/track-map';

const ASKED_EVERY_MS = 5000;

/** The work of each service, for readers who do not know them by name. */
const DOES: Record<string, string> = {
  intake: 'takes requests and votes',
  planner: 'makes plans',
  verifier: 'asks policy',
  executor: 'runs the steps',
  projector: 'answers queries',
};

/** Events and messages that a service may be behind without anybody noticing. */
const LAG = 1000;

export function Health() {
  const { value, error, isLoading, reload } = useLoad('health', (signal) =>
    get<{ services: ServiceHealth[] }>('/v1/health', {}, signal),
  );
  const [round, setRound] = useState(0);
  useEffect(() => {
    const ask = () => {
      if (document.visibilityState !== 'visible') return;
      reload();
      setRound((round) => round + 1);
    };
    const timer = setInterval(ask, ASKED_EVERY_MS);
    return () => clearInterval(timer);
  }, [reload]);
  const services = value?.services ?? [];
  const faulty = services.filter((service) => standing(service).tone === 'failed').length;
  return (
    <>
      <div class="page-head">
        <h1>Health</h1>
        {value && (
          <p class="quiet">
            {faulty > 0
              ? `${faulty === 1 ? 'One service needs' : `${faulty} services need`} somebody to look at it.`
              : 'Every service is at work.'}
          </p>
        )}
      </div>
      {may('execution.read') && <Holds round={round} />}
      {error !== undefined && !isLoading && <Trouble error={error} retry={reload} />}
      {!value && isLoading && <Waiting rows={5} />}
      {value && services.length === 0 && <Empty title="No service is known" />}
      <ul class="services">
        {services.map((service) => (
          <li key={service.service}>
            <header>
              <h2>{service.service}</h2>
              <p>{DOES[service.service]}</p>
              <Standing {...standing(service)} />
            </header>
            <dl>
              <Figure
                name="Connections"
                value={service.connections}
                title="To the broker: each process has one or two"
              />
              <Figure name="Waiting" value={service.waiting} title="Messages that nobody has taken" />
              <Figure
                name="Under way"
                value={service.underWay}
                title="Messages that were taken and are not done"
              />
              <Figure name="Behind" value={service.behind} title="Events of the log that it has not read" />
            </dl>
            {service.state === 'away' && (
              <p class="note note-failed">
                No process of it is connected. Start one, and it goes on where it was.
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
    </>
  );
}

function standing({ state, reasons, waiting, behind }: ServiceHealth): { tone: Tone; word: string } {
  if (state === 'away') return { tone: 'failed', word: 'Away' };
  if (Object.keys(reasons ?? {}).length > 0) return { tone: 'failed', word: 'Not ready' };
  if (Math.max(waiting ?? 0, behind ?? 0) > LAG) return { tone: 'held', word: 'Catching up' };
  return state === 'running' ? { tone: 'done', word: 'At work' } : { tone: 'idle', word: 'Not known' };
}

function Figure({ name, value, title }: { name: string; value: number | null | undefined; title?: string }) {
  if (value === null || value === undefined) return null;
  return (
    <div title={title}>
      <dt>{name}</dt>
      <dd>{value.toLocaleString('en')}</dd>
    </div>
  );
}
