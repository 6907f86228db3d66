import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { eachOf, sentenceCase } from '../model/words';

/**
 * Characters that nobody sees. They can turn text round or hide words, so they are shown by their number.
 * Joiners stay where they belong to a script or a picture.
 */
const UNSEEN = /((?![\n\t\r\u200c\u200d])[\p{Cc}\p{Cf}]|(?<=[\u0020-\u007e])[\u200c\u200d])/u;

/** Text of this length is shown at once. More would make the page slow, and hide what comes after it. */
const LENGTH = 1500;

/** Text from people, agents or workers. It stays text, and cannot turn round what stands beside it. */
export function Said({ text, length = LENGTH }: { text: string; length?: number }) {
  const [isWhole, showWhole] = useState(false);
  const isCut = !isWhole && text.length > length * 1.2;
  const shown = isCut ? text.slice(0, length) : text;
  return (
    <>
      <bdi class="said">
        {marked(shown)}
        {isCut && '…'}
      </bdi>
      {isCut && (
        <button type="button" class="more" onClick={() => showWhole(true)}>
          Show all {size(text.length)}
        </button>
      )}
    </>
  );
}

/** Messages of the control plane, in which names stand between backticks. */
export function Message({ text }: { text: string }) {
  return (
    <>
      {text
        .split('`')
        .map((part, index) => (index % 2 === 0 ? <Said text={part} /> : <code>{marked(part)}</code>))}
    </>
  );
}

/** Why something is so: one sentence for each reason. */
export function Reasons({ text }: { text: string }) {
  const reasons = eachOf(text);
  if (reasons.length === 1) return <Message text={sentenceCase(text)} />;
  return (
    <ul class="reasons">
      {reasons.map((reason) => (
        <li key={reason}>
          <span>
            <Message text={sentenceCase(reason)} />
          </span>
        </li>
      ))}
    </ul>
  );
}

/** Text for places with room for one line. */
export function Line({ text }: { text: string }) {
  return <bdi>{marked(text.slice(0, 300))}</bdi>;
}

function marked(text: string): ComponentChildren {
  if (!UNSEEN.test(text)) return text;
  return text.split(UNSEEN).map((part, index) => {
    if (index % 2 === 0) return part;
    const code = `U+${(part.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
    return (
      <span class="unseen" title="A character that cannot be seen">
        {code}
      </span>
    );
  });
}

export function size(characters: number): string {
  return characters < 10_000
    ? `${characters.toLocaleString('en')} characters`
    : `${Math.round(characters / 1024).toLocaleString('en')} KiB`;
}
