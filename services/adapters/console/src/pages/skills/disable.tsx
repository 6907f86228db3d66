import { useState } from 'preact/hooks';
import { may, me } from '../../api/client';
import { allPages, invoke } from '../../api/invoke';
import { printJson } from '../../api/json';
import type { SkillSummary, Status } from '../../api/types';
import { countOf } from '../../model/count';
import { FormDialog, SelectField, TextField, type Values } from '../../parts/form-dialog';
import { useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';

const UNFINISHED: Status[] = ['compiled', 'verified', 'running', 'blocked', 'paused', 'stopping'];

interface Props {
  skillKey: string;
  /** Every version of every skill. */
  skills: SkillSummary[];
  onDone: (message: string, position: string | undefined) => void;
  close: () => void;
}

export function DisableSkill({ skillKey, skills, onDone, close }: Props) {
  const [version, setVersion] = useState('');
  const installed = skills.filter(({ status }) => status === 'installed');
  const versions = new Set(installed.filter((it) => it.skillKey === skillKey).map((it) => it.version));
  const parts = new Set(
    installed.map((it) => it.skillKey).filter((key) => /^(.*)-part\d+$/.exec(key)?.[1] === skillKey),
  );
  const executions = useLoad(skillKey, async (signal) =>
    may('execution.read')
      ? invoke('execution.list', { skillKey, statuses: UNFINISHED, limit: 1 }, signal)
      : undefined,
  );
  const schedules = useLoad(skillKey, async (signal) => {
    if (!may('schedule.list') || !may('trace.payloads')) return undefined;
    const pages = await allPages('schedule.list', { includePayloads: true }, signal);
    const isUsed = (draft: string) => ['/', '@'].some((end) => draft.includes(`"uses": "${skillKey}${end}`));
    return pages.flatMap(({ items }) => items).filter(({ draft = {} }) => isUsed(printJson(draft)));
  });
  const disable = async ({ text }: Values) => {
    const { position } = await invoke('skill.disable', {
      skillKey,
      version: version || undefined,
      disabledBy: me.value?.id,
      reason: text('reason') || undefined,
    });
    onDone(`Disabled ${version ? `version ${version}` : 'all versions'} of ${skillKey}.`, position);
  };
  return (
    <FormDialog title={`Disable ${skillKey}?`} confirm="Disable tools" action={disable} close={close}>
      <p>
        No further calls to a disabled version can start, including approved calls and compensations. To stop
        work temporarily, place a hold instead.
      </p>
      {me.value?.workspace === 'global' && (
        <p class="note">This affects every workspace. The counts below cover only this one.</p>
      )}
      <LoadStatus of={executions} />
      <LoadStatus of={schedules} />
      <ul class="settings-effects" aria-label="Affected work">
        {executions.value && (
          <li>
            <a href={`/executions?skill=${skillKey}`}>
              <b>{countOf(executions.value.total, 'unfinished execution')}</b>
            </a>{' '}
            with any version of these tools in the plan
          </li>
        )}
        {schedules.value && (
          <li>
            <b>{countOf(schedules.value.length, 'schedule')}</b> with these tools in the draft, not counting
            playbooks<small>{schedules.value.map(({ scheduleId }) => scheduleId).join(', ')}</small>
          </li>
        )}
      </ul>
      {parts.size > 0 && (
        <p class="note">These parts of the same import stay enabled: {[...parts].join(', ')}.</p>
      )}
      <SelectField
        name="version"
        label="Version"
        onChange={setVersion}
        options={[['', 'All versions'], ...[...versions].map((it): [string, string] => [it, it])]}
      />
      <TextField name="reason" label="Reason (optional)" hint="Recorded permanently in the audit trail." />
    </FormDialog>
  );
}
