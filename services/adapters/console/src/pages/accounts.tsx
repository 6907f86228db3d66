/** The user's own accounts at tools. Connect links and the tools' sign-in pages lead here. */
import { useEffect, useState } from 'preact/hooks';
import { finishSignIn, startingPage } from '../api/accounts';
import { ApiError, errorMessage, me } from '../api/client';
import { invoke } from '../api/invoke';
import { useFeed } from '../api/shared-feed';
import { ICONS } from '../parts/icon';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { SignedInClients } from '../parts/signed-in-clients';
import { Message } from '../parts/untrusted-text';
import { go, useLocation } from '../router';
import { AccountRow } from './accounts/row';
import '../styles/accounts.css';

const REFRESH_MS = 1000;

export function Accounts() {
  const url = useLocation();
  const executionId = url.searchParams.get('execution') ?? undefined;
  const [notice, setNotice] = useState('');
  const [failure, setFailure] = useState('');
  const { value, error, isLoading, reload } = useLoad(`accounts ${executionId}`, (signal) =>
    invoke('connection.list', { executionId }, signal),
  );
  // A tool rejects a mistyped key only when a call uses it.
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.connection.')) && soon(),
    restart: soon,
  });
  const changed = (text: string) => {
    setFailure('');
    setNotice(text);
    reload();
  };
  useEffect(() => {
    if (!url.searchParams.has('state')) return;
    // Keep the authorization code out of the browser's history.
    go(url.pathname, 'replace');
    setNotice('Connecting…');
    finishSignIn(url.search.slice(1)).then(
      (skill) => changed(`${skill} is connected. Waiting calls continue, and you can return to your agent.`),
      (error) => {
        setNotice('');
        setFailure(errorMessage(error));
        go(startingPage(), 'replace');
      },
    );
  }, []);
  if (error instanceof ApiError && error.status === 403) return <OtherUser error={error} url={url} />;
  const items = value?.items ?? [];
  const needed = items.filter((item) => executionId && item.need);
  const isRejected = items.some((item) => item.need?.wasRejected);
  const isLinkUsed = executionId && value && needed.length === 0;
  const status = notice || (isLinkUsed && 'This link was already used, or its call is no longer waiting.');
  return (
    <>
      <PageHeader
        title="Connected accounts"
        description={`These tools use your own account when an agent acts for ${me.value?.id}. Agents never see your credentials. Approvers, operators and auditors can read what the tools return.`}
      />
      {status && !isRejected && !isLoading && (
        <p class="accounts-notice" role="status">
          {status}
        </p>
      )}
      {failure && (
        <p class="accounts-notice" role="alert">
          <Message text={failure} />
        </p>
      )}
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={2} />}
      {value && items.length === 0 && (
        <EmptyState title="No tool uses personal accounts">
          An administrator enables them with <code>personal: true</code> in the project file.
        </EmptyState>
      )}
      <ul class="accounts">
        {(needed.length > 0 ? needed : items).map((item) => (
          <AccountRow key={item.skill} item={item} changed={changed} />
        ))}
      </ul>
      {needed.length === 0 && <SignedInClients />}
    </>
  );
}

function OtherUser({ error, url }: { error: ApiError; url: URL }) {
  const signIn = `/sign-in?next=${encodeURIComponent(url.pathname + url.search)}`;
  return (
    <EmptyState
      title="You cannot connect this account"
      icon={ICONS.lock}
      action={
        <a class="button" href={signIn}>
          Sign in as another user
        </a>
      }
    >
      <Message text={errorMessage(error)} />
    </EmptyState>
  );
}
