import { useState } from 'preact/hooks';
import { ApiError, me } from '../../api/client';
import { invoke } from '../../api/invoke';
import { InvalidField, splitList } from '../../model/form-input';
import { type Principal, permissionsOf, ROLES } from '../../model/principals';
import { DAY_MS } from '../../model/retention';
import { Checkboxes, FormDialog, SelectField, TextField, type Values } from '../../parts/form-dialog';
import { serverNow } from '../../parts/time';
import type { Issued } from './issued-token';

interface Props {
  user: Principal;
  close: () => void;
}

interface IssuingProps {
  onIssued: (issued: Issued) => void;
  close: () => void;
}

const TYPES: [string, string][] = [
  ['user', 'Person'],
  ['agent', 'AI agent'],
  ['service', 'Service'],
];
const LIFETIMES: [string, string][] = [7, 30, 90, 365].map((days) => [String(days), `In ${days} days`]);
const OVERLAPS: [string, string][] = [
  ['60', 'In 1 hour'],
  ['1440', 'In 24 hours'],
  ['5', 'In 5 minutes'],
  ['0', 'Immediately'],
];

const expiry = (days: string) =>
  days ? new Date(serverNow() + Number(days) * DAY_MS).toISOString() : undefined;

function readPermissions({ list, text }: Values) {
  const [roles, grants] = [list('roles'), splitList(text('grants'))];
  if (roles.length + grants.length === 0) throw new InvalidField('roles', 'Select a role, or enter a grant.');
  return { roles, grants };
}

function Permissions({ user, omit }: { user?: Principal; omit?: string }) {
  return (
    <>
      <Checkboxes
        name="roles"
        label="Roles"
        initial={user?.roles ?? []}
        options={Object.entries(ROLES)
          .filter(([role]) => role !== omit)
          .map(([role, description]) => [role, role, description])}
      />
      <TextField
        name="grants"
        label="Additional grants (optional)"
        initial={user?.grants.join(', ') ?? ''}
        hint="Individual permissions, or groups that policies use, such as team.finance. Separate them with commas."
      />
    </>
  );
}

/** `readFields` runs after the ID is checked, so that errors appear in the order of the form. */
async function addPrincipal({ text }: Values, readFields: () => { type: string; roles: string[] }) {
  const principalId = text('principalId');
  if (!/^[\w.@:+-]+$/.test(principalId)) {
    throw new InvalidField(
      'principalId',
      'Use only the letters A to Z, digits and . _ @ : + -, without spaces.',
    );
  }
  try {
    return await invoke('principal.add', { principalId, ...readFields() });
  } catch (error) {
    if (error instanceof ApiError && error.status === 409)
      throw new InvalidField('principalId', error.message);
    if (!(error instanceof ApiError) || error.status !== 0) throw error;
    throw new Error('The server did not respond. If the user now appears in the list, rotate its token.');
  }
}

export function AddAgent({ onIssued, close }: IssuingProps) {
  const add = async (values: Values) =>
    onIssued(await addPrincipal(values, () => ({ type: 'agent', roles: ['agent'] })));
  return (
    <FormDialog title="Add an agent" confirm="Add agent" action={add} close={close}>
      <p>
        An agent can call tools as the rules allow, and sees only its own calls. It can never approve one.
      </p>
      <TextField
        name="principalId"
        label="Name"
        hint="For example, support-agent. It stays in the audit trail permanently."
        isRequired
      />
    </FormDialog>
  );
}

export function AddUser({ revoked, onIssued, close }: IssuingProps & { revoked?: Principal }) {
  const [type, setType] = useState<string>(revoked?.type ?? 'user');
  const add = async (values: Values) =>
    onIssued(
      await addPrincipal(values, () => ({
        type,
        notAfter: expiry(values.text('notAfter')),
        ...readPermissions(values),
      })),
    );
  return (
    <FormDialog title="Add a user" confirm="Add user" action={add} close={close}>
      {revoked && (
        <p>The new user does not inherit the revoked user’s permissions, executions, votes or schedules.</p>
      )}
      <TextField
        name="principalId"
        label="User ID"
        initial={revoked?.id ?? ''}
        hint="A login name, such as first.last. It stays in the audit trail permanently."
        isRequired
      />
      <div class="settings-pair">
        <SelectField
          name="type"
          label="Type"
          options={TYPES}
          initial={type}
          onChange={setType}
          hint={type === 'agent' ? 'An agent can never vote or manage users.' : ''}
        />
        <SelectField name="notAfter" label="Token expires" options={[['', 'Never'], ...LIFETIMES]} />
      </div>
      {/* For a new agent, the server would replace `submitter` with `agent`. */}
      <Permissions omit={type === 'agent' ? 'submitter' : ''} />
    </FormDialog>
  );
}

export function ChangeUser({ user, close }: Props) {
  const [basedOn, setBasedOn] = useState(user.version);
  const change = async (values: Values) => {
    try {
      await invoke('principal.change', { principalId: user.id, basedOn, ...readPermissions(values) });
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 'VERSION_CONFLICT') throw error;
      const { principal } = await invoke('principal.get', { principalId: user.id });
      setBasedOn(principal.version);
      throw new Error(
        `The permissions of ${user.id} have just changed to: ${permissionsOf(principal)}. Save again to replace them.`,
      );
    }
  };
  return (
    <FormDialog title={`Change the roles of ${user.id}`} confirm="Save roles" action={change} close={close}>
      <p>
        Tokens remain valid. A removed permission also stops applying to unfinished executions, and unused
        votes that required it lapse.
      </p>
      <Permissions user={user} />
    </FormDialog>
  );
}

export function RotateToken({ user, onIssued, close }: Props & IssuingProps) {
  const isSelf = user.id === me.value?.id;
  // Ending the user's own session immediately would hide the new token.
  const overlaps = OVERLAPS.filter(([minutes]) => !isSelf || minutes !== '0');
  const rotate = async ({ text }: Values) =>
    onIssued(
      await invoke('principal.rotate', {
        principalId: user.id,
        overlapMinutes: Number(text('overlapMinutes')),
        notAfter: expiry(text('notAfter')),
      }),
    );
  return (
    <FormDialog
      title={`Rotate the token of ${user.id}`}
      confirm="Issue new token"
      action={rotate}
      close={close}
    >
      <p>Existing votes and executions remain valid. If the token was stolen, revoke the user instead.</p>
      {isSelf && (
        <p class="note">Your session ends when the current token expires. Sign in again with the new one.</p>
      )}
      <SelectField name="overlapMinutes" label="Current token expires" options={overlaps} />
      <SelectField
        name="notAfter"
        label="New token expires"
        options={[['', 'Keep the existing expiry, if any'], ...LIFETIMES]}
      />
    </FormDialog>
  );
}

export function ReinstateUser({ user, close }: Props) {
  return (
    <FormDialog
      title={`Reinstate ${user.id}?`}
      confirm="Reinstate user"
      action={() => invoke('principal.reinstate', { principalId: user.id })}
      close={close}
    >
      <p>
        The user can sign in through the identity provider again. Earlier votes and executions are not
        restored.
      </p>
    </FormDialog>
  );
}
