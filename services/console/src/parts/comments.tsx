import { useState } from 'preact/hooks';
import { me, request, wordsOf } from '../api/client';
import { printJson } from '../api/json';
import type { Comment } from '../api/types';
import { canComment } from '../model/approval';
import { Said } from './said';
import { When } from './time';

interface Props {
  id: string;
  comments: Comment[];
  isLive: boolean;
  again: () => void;
}

/** The comments on an execution. New comments are accepted until it ends, including during a rollback. */
export function Comments({ id, comments, isLive, again }: Props) {
  const hasForm = isLive && canComment(me.value);
  if (comments.length === 0 && !hasForm) return null;
  return (
    <section class="comments" aria-label="Comments">
      <CommentList comments={comments} />
      {hasForm && <CommentForm id={id} again={again} />}
    </section>
  );
}

export function CommentList({ comments }: { comments: Comment[] }) {
  return (
    <ul>
      {comments.map(({ by, at, text }) => (
        <li key={`${at} ${by}`}>
          <b>{by}</b> <When at={at} /> <Said text={text} />
        </li>
      ))}
    </ul>
  );
}

export function CommentForm({ id, again }: Pick<Props, 'id' | 'again'>) {
  const [text, setText] = useState('');
  const [trouble, setTrouble] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy || !text.trim()) return;
    setBusy(true);
    setTrouble(undefined);
    try {
      await request('POST', `/v1/executions/${id}/comment`, printJson({ text: text.trim() }));
      setText('');
      again();
    } catch (error) {
      setTrouble(wordsOf(error));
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
        Comment
      </button>
      {trouble && (
        <p class="note note-failed" role="alert">
          {trouble}
        </p>
      )}
    </form>
  );
}
