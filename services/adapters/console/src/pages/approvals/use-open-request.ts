import { useEffect, useRef, useState } from 'preact/hooks';
import type { ApprovalSummary } from '../../api/types';
import { type Group, idOf, parseRequestKey, requestKey } from '../../model/inbox';
import { useFocusAfterRender } from '../../parts/use-vote-focus';
import { go, withQuery } from '../../router';

/** Matches when the list and the details are separate views. `inbox.css` has the same breakpoint. */
const narrow = matchMedia('(max-width: 900px)');

export type OpenRequest = (item: ApprovalSummary, focusOn?: 'details') => void;

/** The request that is displayed beside the list. It is in the URL, and only the user replaces it. */
export function useOpenRequest(url: URL, groups: Group[], isPending: (item: ApprovalSummary) => boolean) {
  const key = url.searchParams.get('request');
  const wanted = parseRequestKey(key ?? '');
  const at = groups.findIndex((group) => group.some((item) => idOf(item) === wanted?.blockId));
  const others = [...groups.slice(at + 1), ...groups.slice(0, Math.max(0, at))].flat().filter(isPending);
  const replacement = others.find(
    ({ executionId, stepId }) => executionId === wanted?.executionId && stepId === wanted.stepId,
  );
  const focus = useFocusAfterRender();
  const isNarrow = useIsNarrow();
  const linkTo = (item: ApprovalSummary) => withQuery(new URL(location.href), { request: requestKey(item) });

  const open: OpenRequest = (item, focusOn) => {
    // On a phone, the Back button returns to the list.
    go(linkTo(item), isNarrow && !key ? 'push' : 'replace');
    window.scrollTo(0, 0);
    if (focusOn || isNarrow) focus(() => document.querySelector<HTMLElement>('.request h2'));
  };

  const [first] = others;
  const hasOpened = useRef(false);
  useEffect(() => {
    // A phone shows the list first, unless a link to one execution leaves nothing to choose.
    const isOnlyChoice = groups.length === 1 && url.searchParams.has('execution') && !hasOpened.current;
    if (!key && first && (!isNarrow || isOnlyChoice)) go(linkTo(first), 'replace');
    hasOpened.current ||= !!key;
  }, [key, first && idOf(first), isNarrow]);

  return { key, current: groups[at], next: replacement ?? first, isReplacement: !!replacement, open };
}

function useIsNarrow(): boolean {
  const [isNarrow, setNarrow] = useState(narrow.matches);
  useEffect(() => {
    const update = () => setNarrow(narrow.matches);
    narrow.addEventListener('change', update);
    return () => narrow.removeEventListener('change', update);
  }, []);
  return isNarrow;
}
