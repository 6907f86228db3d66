import type { RefObject } from 'preact';
import { useRef, useState } from 'preact/hooks';

/** Copies the text of an element, and reports the result. */
export function useCopy(element: RefObject<HTMLElement | null>) {
  const [status, setStatus] = useState('');
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(element.current?.textContent ?? '');
      setStatus('Copied.');
    } catch {
      // The clipboard is available only in secure contexts.
      if (element.current) getSelection()?.selectAllChildren(element.current);
      setStatus('The text is selected. Copy it with your browser’s Copy command.');
    }
  };
  return { copy, status };
}

/** Text to paste into a file or a terminal. */
export function Snippet({ text, label }: { text: string; label: string }) {
  const element = useRef<HTMLPreElement>(null);
  const { copy, status } = useCopy(element);
  return (
    <div class="snippet">
      <pre ref={element}>{text}</pre>
      <div class="settings-controls">
        <button type="button" onClick={copy}>
          {label}
        </button>
        <span role="status">{status}</span>
      </div>
    </div>
  );
}
