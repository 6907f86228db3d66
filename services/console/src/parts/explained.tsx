import type { Explanation } from '../api/types';
import type { Tone } from '../model/words';
import { Said } from './said';
import { Signal } from './signal';
import { When } from './time';

const TONES: Record<string, Tone> = {
  approval: 'person',
  start: 'person',
  in_doubt: 'failed',
  draft: 'held',
  paused: 'held',
  held: 'held',
  worker: 'failed',
  retry: 'held',
  time: 'held',
  completed: 'done',
  observed: 'done',
  corrupt: 'failed',
  rejected: 'refused',
};

const INSTANT = /(\d{4}-\d\d-\d\dT[\d:.]+Z)/;

/** A sentence of the control plane: names stand between backticks, and instants are told in local time. */
function Sentence({ text }: { text: string }) {
  return (
    <>
      {text.split('`').map((name, at) =>
        at % 2 === 1 ? (
          <b key={at}>
            <Said text={name} length={120} />
          </b>
        ) : (
          name
            .split(INSTANT)
            .map((part, place) => (place % 2 === 1 ? <When at={part} /> : <Said text={part} />))
        ),
      )}
    </>
  );
}

/** Sentences about what an execution waits for, and what would move it. `end` is the tone of how it ended. */
export function Explained({ items, end }: { items: Explanation[]; end: Tone }) {
  return (
    <ul class="explained">
      {items.map((item) => (
        <li key={`${item.kind} ${item.stepId} ${item.text}`}>
          <Signal tone={item.kind === 'failed' ? end : (TONES[item.kind] ?? 'active')} />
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
