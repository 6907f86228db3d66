import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { sentenceCase, splitReasons } from '../model/labels';

/**
 * Invisible characters. They can reverse or hide text, so they are displayed as code points. Joiners are kept
 * where they are part of a script or an emoji.
 */
const INVISIBLE =
  /((?![\n\t\u200c\u200d]|\r\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|(?<=^|[\u0020-\u007e])\p{DI}|(?=\p{L})\p{DI})/u;

/** In code, carriage returns and unusual spaces also change the meaning. */
const INVISIBLE_IN_CODE = /((?![\n\t ])[\p{Cc}\p{Cf}\p{Z}\p{DI}])/u;

/**
 * The number of characters displayed initially. More would slow the page and push other content out of view.
 */
const LENGTH = 1500;

/** Text from users, agents or workers. It is rendered as plain text and cannot reorder adjacent text. */
export function UntrustedText({ text, length = LENGTH }: { text: string; length?: number }) {
  const [isExpanded, setExpanded] = useState(false);
  const isTruncated = !isExpanded && text.length > length * 1.2;
  const shown = isTruncated ? text.slice(0, length) : text;
  return (
    <>
      <bdi class="untrusted-text">
        {revealInvisible(shown)}
        {isTruncated && '…'}
      </bdi>
      {isTruncated && (
        <button type="button" class="more" onClick={() => setExpanded(true)}>
          Show all {size(text.length)}
        </button>
      )}
    </>
  );
}

/** Renders a server message, with backtick-quoted names as code. */
export function Message({ text }: { text: string }) {
  return (
    <>
      {text
        .split('`')
        .map((part, index) =>
          index % 2 === 0 ? <UntrustedText text={part} /> : <code>{revealInvisible(part)}</code>,
        )}
    </>
  );
}

/** Renders each reason as a separate sentence. */
export function Reasons({ text }: { text: string }) {
  const reasons = splitReasons(text);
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

/** Untrusted text on a single line. */
export function Line({ text }: { text: string }) {
  return <bdi>{revealInvisible(text.slice(0, 300))}</bdi>;
}

/** Untrusted source code, which is never truncated. */
export function CodeText({ text }: { text: string }) {
  return <>{revealInvisible(text, INVISIBLE_IN_CODE)}</>;
}

function revealInvisible(text: string, pattern = INVISIBLE): ComponentChildren {
  if (!pattern.test(text)) return text;
  return text.split(pattern).map((part, index) => {
    if (index % 2 === 0) return part;
    const code = `U+${(part.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
    return (
      <span class="invisible-char" title="Invisible character">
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
