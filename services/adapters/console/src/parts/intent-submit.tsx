/** Submits an intent at most once, and opens its execution. */
import { useRef } from 'preact/hooks';
import { ApiError, get, me, post, randomId } from '../api/client';
import { go } from '../router';
import { EmptyState } from './load';
import { useSubmit } from './use-submit';

/** `read` returns the request's fields, or `undefined` if the form has problems. */
export function useIntentSubmit(read: () => object | undefined) {
  // The key survives edits, so that an edit after a lost response cannot create a second execution.
  const key = useRef(randomId());
  return useSubmit(async () => {
    const fields = read();
    if (!fields) return;
    const body = { ...fields, workspaceId: me.value?.workspace };
    const { executionId, position } = await post<'intent.submit'>('/v1/intent.submit', body, key.current);
    // The execution page would report "not found" until the read model has caught up.
    await get(`/v1/executions/${executionId}`, { atLeast: position }).catch(() => undefined);
    go(`/executions/${executionId}`);
  });
}

export function SubmitFailure({ error, failure }: { error?: unknown; failure: string }) {
  if (!failure) return null;
  return (
    <p class="note note-failed" role="alert">
      {explain(error) ?? failure}
    </p>
  );
}

function explain(error: unknown) {
  if (!(error instanceof ApiError)) return undefined;
  if (error.code === 'IDEMPOTENCY_CONFLICT') {
    return (
      <>
        Your earlier submission was accepted, so these changes were not submitted.{' '}
        <a href="/executions">Find it in Activity</a>.
      </>
    );
  }
  if (error.status === 0 || error.status >= 500)
    return 'The submission was not confirmed. Submit again from this page: the request runs at most once.';
  return undefined;
}

export function CannotSubmit() {
  return (
    <EmptyState title="You cannot submit requests">
      Sign in as a user with the role submitter. The role admin does not include it.
    </EmptyState>
  );
}
