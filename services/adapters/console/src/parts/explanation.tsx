import type { Explanation } from '../api/types';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';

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

/** The engine's account of what an execution is waiting for, step by step. */
export function ExplanationList({ items }: { items: Explanation[] }) {
  return (
    <ul class="explained">
      {items.map((item) => (
        <li key={`${item.kind} ${item.stepId} ${item.text}`}>
          <Sentence text={item.text} /> {item.next && <Sentence text={item.next} />}
        </li>
      ))}
    </ul>
  );
}
