import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import { changedTabs, fileOwners, mergeTexts, TESTS, type Texts } from '../model/policy-draft';
import { FormDialog } from '../parts/form-dialog';
import { useLoad } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import '../styles/policy-editor.css';
import '../styles/rules.css';
import { LoadStatus } from '../parts/settings';
import { go, useLocation } from '../router';
import { Files } from './policy-editor/files';
import { checkTexts, loadVersion, type Version } from './policy-editor/requests';
import { Review } from './policy-editor/review';
import { Simulator } from './policy-editor/simulation';
import { EXAMPLE_TESTS, Tests } from './policy-editor/tests';
import { useStored } from './policy-editor/use-stored';

const CHECK_DELAY_MS = 400;

interface Draft {
  texts: Texts;
  /** The bundle that was active when editing began. */
  base: Pick<Version, 'hash' | 'texts'>;
}

export function PolicyEditor() {
  const hash = useLocation().searchParams.get('bundle');
  const versions = useLoad(`policy ${hash}`, async () => {
    const active = await loadVersion({ atLeast: feedPosition() ?? undefined });
    return { active, source: hash ? await loadVersion({ hash }) : active };
  });
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.policy.')) && versions.reload(),
    restart: versions.reload,
  });
  return versions.value ? (
    <Editor {...versions.value} refresh={versions.reload} />
  ) : (
    <LoadStatus of={versions} />
  );
}

function Editor({ active, source, refresh }: { active: Version; source: Version; refresh: () => void }) {
  const draft = useStored<Draft>('policy-draft');
  const tests = useStored<string>('policy-tests');
  const [isRestored, setRestored] = useState(draft.value !== undefined);
  const [tab, setTab] = useState('');
  const [dialog, open] = useState<ComponentChild>(null);
  const current = { hash: active.hash, texts: active.texts };
  const { texts, base } = draft.value ?? { texts: source.texts, base: current };
  const testText = tests.value ?? EXAMPLE_TESTS;
  const revision = JSON.stringify(texts);
  const check = useLoad(revision, async (signal) => {
    await new Promise((resolve) => setTimeout(resolve, CHECK_DELAY_MS));
    return { revision, ...(await checkTexts(texts, signal)) };
  });
  const checked = check.value?.revision === revision ? check.value : undefined;
  const valid = checked?.valid;
  const merged = mergeTexts(base.texts, texts, active.texts);
  const close = () => open(null);
  const edit = (name: string, text: string | undefined) => {
    if (name === TESTS) return tests.set(text);
    const { [name]: _, ...others } = texts;
    draft.set({ base, texts: text === undefined ? others : { ...texts, [name]: text } });
  };
  const discard = async () => {
    draft.set(undefined);
    setRestored(false);
  };
  const onActivated = () => {
    draft.clearIf((latest) => JSON.stringify(latest.texts) === revision);
    go('/policies');
  };
  const review = () =>
    valid &&
    open(
      <Review
        {...valid}
        warnings={checked.warnings}
        tests={tests.value}
        baseHash={base.hash}
        onActivated={onActivated}
        close={() => {
          close();
          refresh();
        }}
      />,
    );
  const confirmDiscard = () =>
    open(
      <FormDialog title="Discard your draft?" confirm="Discard draft" action={discard} close={close}>
        <p>Your changes to the files and settings are deleted. Your tests are kept.</p>
      </FormDialog>,
    );
  return (
    <>
      <PageHeader
        title="Policy editor"
        description="For conditions that a rule cannot express. Nothing changes until you activate the draft."
        actions={
          <>
            <a href="/policies">Back to rules</a>
            {draft.value && draft.isSaved && <span class="quiet">Draft saved in this browser</span>}
            {draft.value && (
              <button type="button" onClick={confirmDiscard}>
                Discard draft…
              </button>
            )}
            <button type="button" class="main" disabled={!valid} onClick={review}>
              {may('policy.activate') ? 'Review and activate…' : 'Review changes…'}
            </button>
          </>
        }
      />
      {!(draft.isSaved && tests.isSaved) && (
        <p class="note settings-banner" role="alert">
          The browser could not save your changes. Copy them before you leave this page.
        </p>
      )}
      {source.hash !== active.hash && (
        <p class="note settings-banner settings-info">
          {isRestored ? 'Your earlier draft was restored. Discard it to start from' : 'You started from'} the
          earlier version <code>{source.hash.slice(0, 12)}</code>.
        </p>
      )}
      {base.hash !== active.hash && (
        <p class="note settings-banner" role="alert">
          <b>{active.author} activated another policy after you began editing.</b> Activating your draft would
          replace those changes.{' '}
          {merged ? (
            <button type="button" onClick={() => draft.set({ texts: merged, base: current })}>
              Merge changes into draft
            </button>
          ) : (
            'You both edited the same file, so review the differences and copy what you need.'
          )}
        </p>
      )}
      <div class="try">
        <div>
          <Files
            texts={{ ...texts, [TESTS]: testText }}
            modified={changedTabs(base.texts, texts)}
            owners={fileOwners(active.bundle)}
            tab={tab}
            setTab={setTab}
            edit={edit}
            checked={check.value}
            isChecking={!checked}
          />
          {check.error !== undefined && <LoadStatus of={check} />}
        </div>
        <div>
          <Tests
            key={revision + testText}
            bundle={valid?.bundle}
            tests={testText}
            edit={() => setTab(TESTS)}
          />
          <Simulator bundle={valid?.bundle} />
        </div>
      </div>
      {dialog}
    </>
  );
}
