import { post } from '../api/client';
import { Dialog, FormFooter } from './dialog';
import { reportTo, SchemaForm, useSchemaForm } from './form/schema-form';
import { useSubmit } from './use-submit';

interface Props {
  executionId: string;
  name: string;
  refresh: () => void;
  close: () => void;
}

/** Sends the signal that a step is waiting for. */
export function SignalDialog({ executionId, name, refresh, close }: Props) {
  // Plans declare no schema for a signal's data.
  const form = useSchemaForm(undefined);
  const { submit, isBusy, failure } = useSubmit(async () => {
    const data = form.read();
    if (data === undefined) return;
    await post('/v1/execution.signal', { executionId, name, data }).catch(reportTo(form, '/data'));
    refresh();
    close();
  });
  return (
    <Dialog title={`Send the signal ${name}`} close={close}>
      <form onSubmit={submit}>
        <p>The request continues, and later calls can read this JSON data. A signal cannot be withdrawn.</p>
        <SchemaForm form={form} label="Data" />
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          Send signal
        </FormFooter>
      </form>
    </Dialog>
  );
}
