import type { Line } from '../model/diff';
import { UntrustedText } from './untrusted-text';

const SIGNS = { same: ' ', added: '+', removed: '−', skipped: '⋯' };

/** Displays the result of `changesOf` under a title, such as a file name. */
export function Diff({ title, lines }: { title: string; lines: Line[] }) {
  return (
    <section class="diff" aria-label={title}>
      <h3>
        <UntrustedText text={title} />
      </h3>
      <pre class="cedar" tabIndex={0}>
        {lines.map(({ kind, text }, at) => (
          <code key={at} class={`line-${kind}`}>
            {SIGNS[kind]} <UntrustedText text={text} />
            {kind !== 'same' && /[ \t]$/.test(text) && (
              <small title="This line ends with whitespace">↵</small>
            )}
          </code>
        ))}
      </pre>
    </section>
  );
}
