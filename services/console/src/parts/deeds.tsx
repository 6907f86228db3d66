import { useState } from 'preact/hooks';
import { may, Problem, post, wordsOf } from '../api/client';
import type { ExecutionRecord } from '../api/types';
import type { State } from '../model/history';
import { type Deed, fits, perform } from '../model/many';
import { retryResumesPlan } from '../model/record';
import { Dialog, FormEnd } from './dialog';

interface Props {
  id: string;
  state: State;
  again: () => void;
}

const WORDS: Record<Deed, [string, string]> = {
  pause: ['Pause', 'No step begins until somebody resumes it. Votes still count.'],
  resume: ['Resume', 'It goes on where it was.'],
  retry: ['Retry', 'It goes on from what failed. What was completed is not done again.'],
  cancel: ['Cancel', 'Nothing new starts. Steps that are under way still end.'],
};
const GRANTS: Record<Deed, string> = {
  pause: 'execution.pause',
  resume: 'execution.pause',
  retry: 'execution.retry',
  cancel: 'execution.cancel',
};

/** What the reader may do with an execution in the state that it is in. */
export function Deeds({ id, state, record, again }: Props & { record: ExecutionRecord | undefined }) {
  const [deed, setDeed] = useState<Deed>();
  const [trouble, setTrouble] = useState('');
  const standing = { status: state.status, errorCode: state.failure?.code ?? null };
  // `UnfinishedCompensations` offers the retries that continue a rollback.
  const canResume = !record || retryResumesPlan(record);
  const offered = (Object.keys(WORDS) as Deed[]).filter(
    (one) => may(GRANTS[one]) && fits(one, standing) && (one !== 'retry' || canResume),
  );
  const isStartable = state.status === 'verified' && state.start === 'manual' && !state.runId;
  const start = async () => {
    setTrouble('');
    await post(`/v1/executions/${id}/start`, { planId: state.planId }).catch((error) =>
      setTrouble(wordsOf(error)),
    );
    again();
  };
  return (
    <span class="deeds">
      {trouble && <em role="alert">{trouble}</em>}
      {isStartable && may('execution.start') && (
        <button type="button" class="main" onClick={start}>
          Start
        </button>
      )}
      {offered.map((one) => (
        <button key={one} type="button" onClick={() => setDeed(one)}>
          {WORDS[one][0]}
        </button>
      ))}
      {deed && <Ask id={id} deed={deed} state={state} close={() => setDeed(undefined)} again={again} />}
    </span>
  );
}

function Ask({ id, deed, state, close, again }: Props & { deed: Deed; close: () => void }) {
  const [reason, setReason] = useState('');
  const [trouble, setTrouble] = useState<{ words: string; isDoubt: boolean }>();
  const [isSure, setSure] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const [word, what] = WORDS[deed];
  const run = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    const doubtful = [...state.steps.values()].filter((step) => step.isDoubtful).map((step) => step.id);
    try {
      await perform(deed, id, reason, isSure ? doubtful : []);
      again();
      close();
    } catch (error) {
      const isDoubt = error instanceof Problem && error.code === 'MAY_HAVE_BEEN_DONE';
      setTrouble({ words: wordsOf(error), isDoubt });
      setBusy(false);
    }
  };
  return (
    <Dialog title={`${word} this execution?`} close={close}>
      <form onSubmit={run}>
        <p>{what}</p>
        {deed !== 'resume' && (
          <label class="field">
            Reason, for the record
            <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
          </label>
        )}
        {trouble && (
          <p class="note note-failed" role="alert">
            {trouble.words}
          </p>
        )}
        {trouble?.isDoubt && (
          <label class="check">
            <input type="checkbox" checked={isSure} onChange={() => setSure(!isSure)} />I have looked: do it
            again all the same
          </label>
        )}
        <FormEnd close={close} isOff={isBusy || (trouble?.isDoubt === true && !isSure)}>
          {word} it
        </FormEnd>
      </form>
    </Dialog>
  );
}
