import { address, may } from '../api/client';
import { IntentFields, useIntent } from '../parts/intent-fields';
import { Preview, usePreview } from '../parts/intent-preview';
import { CannotSubmit, SubmitFailure, useIntentSubmit } from '../parts/intent-submit';
import { PageHeader } from '../parts/page-header';
import { useLocation } from '../router';

export function NewExecution() {
  const tool = useLocation().searchParams.get('action');
  const maySubmit = may('intent.submit');
  return (
    <>
      <PageHeader
        title="New request"
        description="Call a tool or run a playbook. Rules and approvals apply, as they do for an agent."
        actions={
          maySubmit && (
            <a class="button" href={address('/executions/import', { tool })}>
              Import a spreadsheet
            </a>
          )
        }
      />
      {maySubmit ? <Composer /> : <CannotSubmit />}
    </>
  );
}

function Composer() {
  const intent = useIntent();
  const preview = usePreview(intent);
  const { submit, isBusy, error, failure } = useIntentSubmit(intent.read);
  return (
    <form class="composer" onSubmit={preview.submit}>
      <section>
        <IntentFields intent={intent} />
      </section>
      <section class="composer-side">
        <Preview preview={preview} />
        <SubmitFailure error={error} failure={failure} />
        <div class="actions">
          <button type="submit" class={preview.allowsSubmit ? undefined : 'main'}>
            Preview request
          </button>
          <button
            type="button"
            class={preview.allowsSubmit ? 'main' : undefined}
            disabled={isBusy || !preview.allowsSubmit}
            onClick={submit}
          >
            Submit request
          </button>
        </div>
      </section>
    </form>
  );
}
