import type { Explanation } from '../api/types';
import type { Tone } from '../model/labels';
import { StatusIcon } from './status-icon';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';

const TONES: Record<string, Tone> = {
  approval: 'person',
  start: 'person',
  in_doubt: 'failed',
  draft: 'held',
  paused: 'held',
  held: 'held',
  capacity: 'held',
  caller: 'active',
  worker: 'failed',
  retry: 'held',
  time: 'held',
  completed: 'done',
  observed: 'done',
  corrupt: 'failed',
  rejected: 'refused',
};

const TIMESTAMP = /(\d{4}-\d\d-\d\dT[\d:.]+Z)/;

/** Renders a server message, with backtick-quoted names in bold and timestamps in local time. */
function Sentence({ text }: { text: string }) {
  return (
    <>
      {text.split('`').map((name, at) =>
        at % 2 === 1 ? (
          <b key={at}>
            <UntrustedText text={name} length={120} />
          </b>
        ) : (
          name
            .split(TIMESTAMP)
            .map((part, place) => (place % 2 === 1 ? <Timestamp at={part} /> : <UntrustedText text={part} />))
        ),
      )}
    </>
  );
}

/** Explains what an execution is waiting for and how to unblock it. `end` is the tone of its outcome. */
export function ExplanationList({ items, end }: { items: Explanation[]; end: Tone }) {
  return (
    <ul class="explained">
      {items.map((item) => (
        <li key={`${item.kind} ${item.stepId} ${item.text}`}>
          <StatusIcon tone={item.kind === 'failed' ? end : (TONES[item.kind] ?? 'active')} />
          <p>
            <Sentence text={item.text} />
            {item.next && (
              <span class="next">
                <Sentence text={item.next} />
              </span>
            )}
          </p>
        </li>
      ))}
    </ul>
  );
}
