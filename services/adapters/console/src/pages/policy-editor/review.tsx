import { errorMessage, may } from '../../api/client';
import { invoke } from '../../api/invoke';
import { activatePolicy } from '../../api/policy';
import type { Bundle } from '../../api/types';
import { changesManaged, managedBy } from '../../model/managed';
import { diffsOf, textsOf } from '../../model/policy-draft';
import { Dialog } from '../../parts/dialog';
import { Diff } from '../../parts/diff';
import { Acknowledge, FormDialog, type Values } from '../../parts/form-dialog';
import { EmptyState, useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Message } from '../../parts/untrusted-text';
import { MessageField } from '../policies/change-review';
import { PastCalls, usePastCalls } from '../policies/past-calls';
import { loadVersion } from './requests';
import { summarize } from './tests';

/** The version that a workspace's first policy is based on. */
const NO_POLICY = '0'.repeat(64);

interface Props {
  bundle: Bundle;
  hash: string;
  warnings: string[];
  tests: string | undefined;
  /** The bundle that was active when editing began. */
  baseHash: string;
  onActivated: () => void;
  close: () => void;
}

/** Compares a draft with the bundle that is active now, and activates it. */
export function Review({ bundle, hash, warnings, tests, baseHash, onActivated, close }: Props) {
  const review = useLoad(hash, async () => ({
    active: await loadVersion(),
    tested: tests?.trim()
      ? await invoke('policy.check', { bundle, tests }).then(summarize, (error) => ({
          hasFailed: true,
          text: `The tests could not run. ${errorMessage(error)}`,
        }))
      : undefined,
  }));
  const { active, tested } = review.value ?? {};
  const isChanged = active !== undefined && active.hash !== hash;
  const isManaged = active !== undefined && changesManaged(active.bundle, bundle);
  const past = usePastCalls(
    `${hash} ${active?.hash}`,
    active?.hash ? active.bundle : undefined,
    isChanged ? bundle : undefined,
  );
  const activate = async ({ text }: Values) => {
    await activatePolicy(
      { bundle, basedOn: active?.hash || NO_POLICY, message: text('message') },
      review.reload,
    );
    onActivated();
  };
  const changes = (
    <div class="settings-review">
      <LoadStatus of={review} />
      {active?.hash === hash ? (
        <EmptyState title="No changes">Your draft is identical to the active policy.</EmptyState>
      ) : (
        active && diffsOf(active.texts, textsOf(bundle)).map((diff) => <Diff key={diff.title} {...diff} />)
      )}
      {isManaged && (
        <p class="note" role="alert">
          Your draft changes what <code>{managedBy(active.bundle).file}</code> manages, so it cannot be
          activated. Edit that file instead.
        </p>
      )}
      {isChanged && <PastCalls of={past} />}
      {warnings.map((warning) => (
        <p key={warning} class="note settings-info">
          <b>Warning:</b> <Message text={warning} />
        </p>
      ))}
      {tested && (
        <p class={tested.hasFailed ? 'note' : 'note settings-info'}>
          <Message text={tested.text} />
        </p>
      )}
    </div>
  );
  if (!may('policy.activate')) {
    return (
      <Dialog title="Changes to the active policy" close={close}>
        {changes}
        <div class="actions">
          <button type="button" onClick={close}>
            Back
          </button>
        </div>
      </Dialog>
    );
  }
  return (
    <FormDialog
      title="Activate this policy?"
      confirm="Activate policy"
      action={activate}
      close={close}
      isDisabled={review.isLoading || !isChanged || isManaged || past.isLoading}
    >
      <p>
        These changes apply immediately. The previous policy stays in the history, and you can roll back to
        it.
      </p>
      {changes}
      <MessageField />
      {tested?.hasFailed && <Acknowledge>Activate although the tests did not pass</Acknowledge>}
      {active && ![baseHash, hash].includes(active.hash) && (
        <Acknowledge key={active.hash}>
          Replace the policy that <b>{active.author}</b> activated after I began editing
        </Acknowledge>
      )}
    </FormDialog>
  );
}
