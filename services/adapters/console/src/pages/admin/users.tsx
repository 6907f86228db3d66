import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { may, me } from '../../api/client';
import { allPages } from '../../api/invoke';
import { activePolicy } from '../../api/policy';
import { managedBy } from '../../model/managed';
import { type Principal, permissionsOf } from '../../model/principals';
import { ExportButton } from '../../parts/export-button';
import { FormDialog, TextField } from '../../parts/form-dialog';
import { EmptyState, useLoad } from '../../parts/load';
import { LoadStatus, Row, Section } from '../../parts/settings';
import { serverNow, Timestamp } from '../../parts/time';
import { UntrustedText } from '../../parts/untrusted-text';
import { WhoCan } from '../../parts/who-can';
import { type Issued, IssuedToken } from './issued-token';
import { RevokeUser } from './revoke-user';
import { AddAgent, AddUser, ChangeUser, ReinstateUser, RotateToken } from './user-forms';

const PAGE = 50;
const SOURCES = {
  api: '',
  file: 'managed in the principals file',
  provider: 'managed by the identity provider',
};

export function Users() {
  const [search, setSearch] = useState('');
  const [includeRevoked, setIncludeRevoked] = useState(false);
  const [count, setCount] = useState(PAGE);
  const [dialog, open] = useState<ComponentChild>(null);
  const [revoking, setRevoking] = useState('');
  const [issued, setIssued] = useState<Issued[]>([]);
  const users = useLoad('users', async (signal) => {
    const pages = await allPages('principal.list', { includeRevoked: true, limit: 500 }, signal);
    return pages.flatMap(({ items }) => items);
  });
  const policy = useLoad('policy', () => activePolicy());
  const managed = managedBy(policy.value?.bundle);
  const fileOf = ({ id }: Principal) => (managed.principals.includes(id) ? managed.file : undefined);
  const close = () => {
    open(null);
    users.reload();
  };
  const issuing = { close, onIssued: (token: Issued) => setIssued((before) => [token, ...before]) };
  const matching = (users.value ?? []).filter(
    (user) =>
      (includeRevoked || !user.revokedAt) &&
      `${user.id} ${permissionsOf(user)}`.toLowerCase().includes(search.trim().toLowerCase()),
  );
  const button = (label: string, content: ComponentChild) => (
    <button type="button" onClick={() => open(content)}>
      {label}
    </button>
  );
  const controls = (user: Principal) => {
    if (user.revokedAt) {
      return user.source === 'provider'
        ? button('Reinstate…', <ReinstateUser user={user} close={close} />)
        : !fileOf(user) && button('Add again…', <AddUser revoked={user} {...issuing} />);
    }
    return (
      <>
        {user.source === 'api' &&
          user.id !== me.value?.id &&
          !fileOf(user) &&
          button('Change roles…', <ChangeUser user={user} close={close} />)}
        {user.source === 'api' && button('Rotate token…', <RotateToken user={user} {...issuing} />)}
        <button type="button" class="reject" onClick={() => setRevoking(user.id)}>
          Revoke…
        </button>
      </>
    );
  };
  return (
    <Section
      title="Users"
      about="The people, services and agents that can access this workspace."
      controls={
        !may('principal.manage') ? (
          <WhoCan grant="principal.manage" to="add and change users" />
        ) : (
          <>
            {button(
              'Revoke by ID…',
              <FormDialog
                title="Revoke by ID"
                confirm="Review revocation"
                close={close}
                action={async ({ text }) => setRevoking(text('principalId'))}
              >
                <p>Users of an identity provider are not listed until they have been revoked.</p>
                <TextField
                  name="principalId"
                  label="User ID"
                  hint="The full ID, such as acme:7f1c"
                  isRequired
                />
              </FormDialog>,
            )}
            {button('Add agent…', <AddAgent {...issuing} />)}
            <button type="button" class="main" onClick={() => open(<AddUser {...issuing} />)}>
              Add user…
            </button>
          </>
        )
      }
    >
      {issued.map((one) => (
        <IssuedToken
          key={one.token}
          issued={one}
          dismiss={() => setIssued(issued.filter((it) => it !== one))}
        />
      ))}
      <search class="settings-row settings-filter">
        <input
          type="search"
          aria-label="Search users"
          placeholder="Search by ID or role"
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
        <label class="check">
          <input
            type="checkbox"
            checked={includeRevoked}
            onChange={() => setIncludeRevoked(!includeRevoked)}
          />
          Show revoked
        </label>
        <ExportButton
          name="users"
          rows={matching.map((user) => ({
            ID: user.id,
            Type: user.type,
            Permissions: permissionsOf(user),
            Revoked: user.revokedAt && new Date(user.revokedAt),
          }))}
        />
      </search>
      <LoadStatus of={users} />
      {users.value && matching.length === 0 && <EmptyState title="No matching users" />}
      <ul>
        {matching.slice(0, count).map((user) => (
          <Row
            key={user.id}
            tone={user.revokedAt ? 'refused' : 'done'}
            title={user.id === me.value?.id ? `${user.id} (you)` : user.id}
            controls={may('principal.manage') && controls(user)}
          >
            <Facts user={user} file={fileOf(user)} />
          </Row>
        ))}
      </ul>
      {matching.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + PAGE)}>
          Show more ({matching.length.toLocaleString('en')} total)
        </button>
      )}
      {dialog}
      {revoking && !dialog && (
        <RevokeUser
          id={revoking}
          close={() => {
            setRevoking('');
            users.reload();
          }}
        />
      )}
    </Section>
  );
}

/** `file` is the project file that manages the user, if any. */
function Facts({ user, file }: { user: Principal; file: string | undefined }) {
  if (user.revokedAt)
    return (
      <p class="facts">
        <span>
          revoked <Timestamp at={user.revokedAt} />
        </span>
      </p>
    );
  return (
    <p class="facts">
      <span class="settings-tags">
        {[...user.roles, ...user.grants].map((name) => (
          <UntrustedText key={name} text={name} />
        ))}
      </span>
      {user.type && <span>{user.type === 'user' ? 'person' : user.type}</span>}
      {user.tokens.map(
        ({ notAfter }, index) =>
          notAfter && (
            <span key={index}>
              {user.tokens.length > 1 ? 'one token' : 'token'}{' '}
              {Date.parse(notAfter) > serverNow() ? 'expires' : 'expired'} <Timestamp at={notAfter} />
            </span>
          ),
      )}
      {file && <span class="quiet">to change roles, edit {file}</span>}
      {SOURCES[user.source] && <span class="quiet">{SOURCES[user.source]}</span>}
    </p>
  );
}
