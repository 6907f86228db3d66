import { useRef } from 'preact/hooks';
import { ApiError, get, may, me, post, randomId } from '../api/client';
import { IntentFields, useIntent } from '../parts/intent-fields';
import { Preview, usePreview } from '../parts/intent-preview';
import { EmptyState } from '../parts/load';
import { useSubmit } from '../parts/use-submit';
import { go } from '../router';

export function NewExecution() {
  return (
    <>
      <div class="page-head">
        <h1>New execution</h1>
      </div>
      {may('intent.submit') ? (
        <Composer />
      ) : (
        <EmptyState title="You cannot submit intents">
          This requires the grant <code>intent.submit</code>. Sign in as a user with the role submitter. The
          role admin does not include it.
        </EmptyState>
      )}
    </>
  );
}

function Composer() {
  const intent = useIntent();
  const preview = usePreview(intent);
  // The key survives edits, so that an edit after a lost response cannot create a second execution.
  const key = useRef(randomId());
  const { submit, isBusy, error, failure } = useSubmit(async () => {
    const fields = intent.read();
    if (!fields) return;
    const body = { ...fields, workspaceId: me.value?.workspace };
    const { executionId, position } = await post<'intent.submit'>('/v1/intent.submit', body, key.current);
    // The execution page would report "not found" until the read model has caught up.
    await get(`/v1/executions/${executionId}`, { atLeast: position }).catch(() => undefined);
    go(`/executions/${executionId}`);
  });
  return (
    <form class="composer" onSubmit={preview.submit}>
      <section>
        <IntentFields intent={intent} />
      </section>
      <section class="composer-side">
        <Preview preview={preview} />
        {failure && (
          <p class="note note-failed" role="alert">
            {explain(error) ?? failure}
          </p>
        )}
        <div class="actions">
          <button type="submit" class={preview.allowsSubmit ? undefined : 'main'}>
            Preview verdict
          </button>
          <button
            type="button"
            class={preview.allowsSubmit ? 'main' : undefined}
            disabled={isBusy || !preview.allowsSubmit}
            onClick={submit}
          >
            Submit intent
          </button>
        </div>
      </section>
    </form>
  );
}

function explain(error: unknown) {
  if (!(error instanceof ApiError)) return undefined;
  if (error.code === 'IDEMPOTENCY_CONFLICT') {
    return (
      <>
        Your earlier submission was accepted, so these changes were not submitted.{' '}
        <a href="/executions">Find it in the executions</a>.
      </>
    );
  }
  if (error.status === 0 || error.status >= 500)
    return 'The submission was not confirmed. Submit again from this page: the intent runs at most once.';
  return undefined;
}
