import type { ComponentChildren } from 'preact';

/** The tokens of the Cedar policy language. */
const TOKENS =
  /(\/\/[^\n]*)|(@\w+)|("(?:[^"\\]|\\.)*")|\b(permit|forbid|when|unless|in|has|like|is|if|then|else|true|false)\b|\b(principal|action|resource|context)\b/g;
const KINDS = ['comment', 'note', 'text', 'word', 'subject'];

export function highlighted(source: string): ComponentChildren[] {
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const match of source.matchAll(TOKENS)) {
    const kind = KINDS[match.slice(1).findIndex((group) => group !== undefined)];
    parts.push(source.slice(end, match.index));
    parts.push(
      <span key={match.index} class={`cedar-${kind}`}>
        {match[0]}
      </span>,
    );
    end = match.index + match[0].length;
  }
  parts.push(source.slice(end));
  return parts;
}

export function Cedar({ source }: { source: string }) {
  return (
    <pre class="cedar" tabIndex={0}>
      <code>{highlighted(source)}</code>
    </pre>
  );
}
