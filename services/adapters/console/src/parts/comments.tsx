import { useState } from 'preact/hooks';
import { errorMessage, me, request } from '../api/client';
import { printJson } from '../api/json';
import type { Comment } from '../api/types';
import { canComment } from '../model/approval';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';

interface Props {
  id: string;
  comments: Comment[];
  isLive: boolean;
  refresh: () => void;
}

/** The comments on an execution. New comments are accepted until it ends, including during a rollback. */
export function Comments({ id, comments, isLive, refresh }: Props) {
  const hasForm = isLive && canComment(me.value);
  if (comments.length === 0 && !hasForm) return null;
  return (
    <section class="comments" aria-label="Comments">
      <CommentList comments={comments} />
      {hasForm && <CommentForm id={id} refresh={refresh} />}
    </section>
  );
}

export function CommentList({ comments }: { comments: Comment[] }) {
  return (
    <ul>
      {comments.map(({ by, at, text }) => (
        <li key={`${at} ${by}`}>
          <b>{by}</b> <Timestamp at={at} /> <UntrustedText text={text} />
        </li>
      ))}
    </ul>
  );
}

export function CommentForm({ id, refresh }: Pick<Props, 'id' | 'refresh'>) {
  const [text, setText] = useState('');
  const [failure, setFailure] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy || !text.trim()) return;
    setBusy(true);
    setFailure(undefined);
    try {
      await request('POST', `/v1/executions/${id}/comment`, printJson({ text: text.trim() }));
      setText('');
      refresh();
    } catch (error) {
      setFailure(errorMessage(error));
    }
    setBusy(false);
  };
  return (
    <form onSubmit={send}>
      <input
        aria-label="Comment"
        placeholder="Add a comment or question"
        value={text}
        maxLength={2000}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <button type="submit" disabled={isBusy || !text.trim()}>
        Add comment
      </button>
      {failure && (
        <p class="note note-failed" role="alert">
          {failure}
        </p>
      )}
    </form>
  );
}
