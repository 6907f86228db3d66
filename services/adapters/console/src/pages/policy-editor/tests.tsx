import { useState } from 'preact/hooks';
import { invoke } from '../../api/invoke';
import type { Bundle, Output } from '../../api/types';
import { countOf } from '../../model/count';
import { Row } from '../../parts/settings';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import { useSubmit } from '../../parts/use-submit';

export const EXAMPLE_TESTS = `# Each case is a call and its expected verdict:
# autonomous, assist (requires approval) or blocked.
# Tests are saved in this browser, and are not part of the policy.
cases:
  - name: "Example: a message is echoed automatically"
    uses: core.echo/echo
    with: { message: Hello }
    expect: autonomous
`;

export function summarize({ cases = [] }: Output<'policy.check'>) {
  const failed = cases.filter(({ failures }) => failures.length > 0).length;
  const total = countOf(cases.length, 'test');
  return { hasFailed: failed > 0, text: failed > 0 ? `${failed} of ${total} failed` : `${total} passed` };
}

export function Tests({
  bundle,
  tests,
  edit,
}: {
  bundle: Bundle | undefined;
  tests: string;
  edit: () => void;
}) {
  const [result, setResult] = useState<Output<'policy.check'>>();
  const run = useSubmit(async () => {
    setResult(undefined);
    setResult(await invoke('policy.check', { bundle, tests }));
  });
  const { cases = [], untestedRules = [] } = result ?? {};
  return (
    <section class="editor-panel" aria-label="Test results">
      <div class="editor-bar">
        <h2 aria-live="polite">{result ? summarize(result).text : 'Tests'}</h2>
        <div class="settings-controls">
          <button type="button" onClick={edit}>
            Edit tests
          </button>
          <button type="button" disabled={!bundle} onClick={run.submit}>
            {run.isBusy ? 'Running…' : 'Run tests'}
          </button>
        </div>
      </div>
      {run.failure && (
        <p class="note" role="alert">
          <Message text={run.failure} />
        </p>
      )}
      <ul>
        {[...cases]
          .sort((a, b) => b.failures.length - a.failures.length)
          .map(({ name, failures, details }, index) => (
            <Row
              key={index}
              tone={failures.length > 0 ? 'failed' : 'done'}
              title={<UntrustedText text={name} />}
            >
              {failures.map((text) => (
                <p key={text}>
                  <Message text={text} />
                </p>
              ))}
              {failures.length > 0 &&
                details.map((text) => (
                  <small key={text}>
                    <Message text={text} />
                  </small>
                ))}
            </Row>
          ))}
      </ul>
      {untestedRules.length > 0 && (
        <details>
          <summary>{countOf(untestedRules.length, 'rule')} not covered by a test</summary>
          <UntrustedText text={untestedRules.join('\n')} />
        </details>
      )}
    </section>
  );
}
