/** Keeps the pointer and the keyboard focus on the request that the approver intends. */
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';

type Finder = () => HTMLElement | null | undefined;

/** Returns a function that moves the focus after the next render, when a closing dialog has released it. */
export function useFocusAfterRender(): (find: Finder) => void {
  const [request, setRequest] = useState<{ find: Finder }>();
  useEffect(() => request?.find()?.focus(), [request]);
  return (find) => setRequest({ find });
}

/** Scrolls so that the element under the pointer stays there when `data` changes the content above it. */
export function usePointerAnchor(data: unknown) {
  const anchor = [...document.querySelectorAll('.request :hover, .step-approval :hover')].at(-1);
  const top = anchor?.getBoundingClientRect().top ?? 0;
  useLayoutEffect(() => {
    if (anchor?.isConnected) window.scrollBy(0, anchor.getBoundingClientRect().top - top);
  }, [data]);
}

/** Event handlers that keep a double click or a held key from activating the button that appears next. */
export const ignoreRepeats = {
  onClickCapture(event: MouseEvent) {
    if (
      event.detail < 2 ||
      !(event.target as Element).closest('button:is(.approve, .reject, .plain, .next-request)')
    )
      return;
    event.preventDefault();
    event.stopPropagation();
  },
  onKeyDownCapture(event: KeyboardEvent) {
    if (event.repeat && event.key === 'Enter') event.preventDefault();
  },
};
