import { useState } from 'preact/hooks';
import { ApiError, may, post } from '../api/client';
import { TextField } from '../parts/form/text-field';
import { IntentFields, useIntent } from '../parts/intent-fields';
import { Preview, usePreview } from '../parts/intent-preview';
import { PageHeader } from '../parts/page-header';
import { useSubmit } from '../parts/use-submit';
import { go } from '../router';

const PRESETS = [
  { value: '0 * * * *', label: 'Every hour' },
  { value: '0 9 * * *', label: 'Every day at 09:00' },
  { value: '0 9 * * 1-5', label: 'Monday to Friday at 09:00' },
  { value: '0 9 * * 1', label: 'Every Monday at 09:00' },
  { value: '0 9 1 * *', label: 'The first day of each month at 09:00' },
];
const LOCAL_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
const ZONES = [...new Set([LOCAL_ZONE, 'UTC', ...Intl.supportedValuesOf('timeZone')])];

export function NewSchedule() {
  const intent = useIntent();
  const preview = usePreview(intent);
  const [name, setName] = useState('');
  const [cron, setCron] = useState('');
  const [timeZone, setTimeZone] = useState(LOCAL_ZONE);
  const [skipsOverlap, setSkipsOverlap] = useState(true);
  const { submit, isBusy, error, failure } = useSubmit(async () => {
    const fields = intent.read();
    if (!fields) return;
    const timing = { cron: cron.trim(), timeZone, overlap: skipsOverlap ? 'skip' : 'allow' };
    await post('/v1/schedule.create', { ...fields, ...timing, scheduleId: name.trim() });
    go('/schedules');
  });
  const problemAt = (path: string) =>
    error instanceof ApiError ? error.findings.find((one) => one.path === path)?.message : undefined;
  const canPreview = may('intent.submit');
  const isReady = preview.allowsSubmit || !canPreview;
  const preset = PRESETS.find(({ value }) => value === cron.trim());
  return (
    <>
      <PageHeader
        title="New schedule"
        description="Run a call at recurring times. Rules apply to every run."
      />
      <form class="composer" onSubmit={canPreview ? preview.submit : submit}>
        <section>
          <TextField
            label="Schedule name"
            value={name}
            change={setName}
            problem={problemAt('/scheduleId')}
            placeholder="monthly-rent"
            required
          />
          <div class="composer-timing">
            <TextField
              label="Cron expression"
              value={cron}
              change={setCron}
              problem={problemAt('/cron')}
              suggestions={PRESETS}
              placeholder="0 9 * * 1-5"
              required
              hint={
                preset ? `${preset.label} in ${timeZone}` : 'Minute, hour, day of month, month, day of week'
              }
            />
            <label class="field">
              Time zone
              <select value={timeZone} onChange={(event) => setTimeZone(event.currentTarget.value)}>
                {ZONES.map((zone) => (
                  <option key={zone}>{zone}</option>
                ))}
              </select>
            </label>
          </div>
          <label class="check">
            <input type="checkbox" checked={skipsOverlap} onChange={() => setSkipsOverlap(!skipsOverlap)} />
            Skip a run while the previous one is in progress
          </label>
          <hr />
          <IntentFields intent={intent} />
        </section>
        <section class="composer-side">
          {canPreview && <Preview preview={preview} />}
          {failure && !problemAt('/scheduleId') && !problemAt('/cron') && (
            <p class="note note-failed" role="alert">
              {failure}
            </p>
          )}
          <div class="actions">
            {canPreview && (
              <button type="submit" class={isReady ? undefined : 'main'}>
                Preview request
              </button>
            )}
            {/* A denial does not block a schedule, because budgets and time-based rules can differ when it runs. */}
            <button
              type="button"
              class={isReady ? 'main' : undefined}
              disabled={isBusy || !(isReady || preview.record?.verdict)}
              onClick={(event) => event.currentTarget.form?.reportValidity() && submit()}
            >
              Create schedule
            </button>
          </div>
        </section>
      </form>
    </>
  );
}
