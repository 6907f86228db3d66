import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { address, errorMessage, get, mayOwn } from '../api/client';
import { go } from '../router';
import { CallOutcome, CallTitle } from './call';
import { type Command, findCommands } from './commands';
import { Dialog } from './dialog';
import { useLoad } from './load';
import { Line } from './untrusted-text';

const CALLS_MAX = 6;
const SEARCH_CHARS_MIN = 2;
/** The server's limit. */
const SEARCH_CHARS_MAX = 200;
const TYPING_PAUSE_MS = 150;

/** Finds pages, actions and calls. Calls are listed last, so that their arrival moves no other option. */
export function CommandMenu({ close }: { close: () => void }) {
  const [text, setText] = useState('');
  const [activeId, setActiveId] = useState<string>();
  const list = useRef<HTMLDivElement>(null);
  const search = text.trim();
  const { calls, status } = useCallSearch(search);
  const commands = [...findCommands(search), ...calls];
  const active = Math.max(
    0,
    commands.findIndex(({ id }) => id === activeId),
  );
  useLayoutEffect(() => {
    list.current?.querySelector('[aria-selected="true"]')?.scrollIntoView({ block: 'nearest' });
  }, [activeId, search]);
  const run = (command: Command | undefined) => {
    if (!command) return;
    close();
    command.run();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return;
    const move = (by: number) => setActiveId(commands.at((active + by) % commands.length)?.id);
    if (event.key === 'ArrowDown') move(1);
    else if (event.key === 'ArrowUp') move(-1);
    else if (event.key === 'Enter') run(commands[active]);
    else return;
    event.preventDefault();
  };
  const groups = [...new Set(commands.map(({ group }) => group))];
  return (
    <Dialog title="Command menu" close={close} isDisposable>
      <input
        class="command-search"
        role="combobox"
        aria-label="Search pages, actions and calls"
        aria-expanded={commands.length > 0}
        aria-controls="commands"
        aria-activedescendant={commands.length > 0 ? `command-${active}` : undefined}
        placeholder="Search pages, actions and calls"
        autocomplete="off"
        maxLength={SEARCH_CHARS_MAX}
        value={text}
        onInput={(event) => {
          setText(event.currentTarget.value);
          setActiveId(undefined);
        }}
        onKeyDown={onKeyDown}
      />
      <div id="commands" role="listbox" aria-label="Results" hidden={commands.length === 0} ref={list}>
        {groups.map((group) => (
          <div key={group} role="group" aria-label={group}>
            <small aria-hidden="true">{group}</small>
            {commands.map(
              (command, index) =>
                command.group === group && (
                  <div
                    key={command.id}
                    id={`command-${index}`}
                    role="option"
                    tabIndex={-1}
                    aria-selected={index === active}
                    onPointerMove={() => setActiveId(command.id)}
                    onClick={() => run(command)}
                    onKeyDown={onKeyDown}
                  >
                    <span>{command.label}</span>
                    {command.note && <small>{command.note}</small>}
                  </div>
                ),
            )}
          </div>
        ))}
      </div>
      <p class="command-status" role="status">
        {status ?? (commands.length === 0 ? 'No results.' : '↑ ↓ to select, Enter to open, Esc to close')}
      </p>
    </Dialog>
  );
}

function useCallSearch(search: string): { calls: Command[]; status?: string } {
  const canSearch = mayOwn('execution.read') && search.length >= SEARCH_CHARS_MIN;
  const [settled, setSettled] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => setSettled(canSearch ? search : ''), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [search]);
  const { value, error } = useLoad(settled, async (signal) => {
    if (!settled) return undefined;
    const query = { search: settled, limit: CALLS_MAX, includeSummaries: true };
    const { items } = await get<'execution.list'>('/v1/executions', query, signal);
    return { search: settled, items };
  });
  if (!canSearch) return { calls: [] };
  const showAll: Command = {
    id: 'all calls',
    group: 'Calls',
    label: (
      <>
        Search all calls for “<Line text={search} />”
      </>
    ),
    run: () => go(address('/executions', { text: search })),
  };
  if (value?.search !== search) {
    return { calls: [showAll], status: error ? errorMessage(error) : 'Searching calls…' };
  }
  const found = value.items.map(
    ({ executionId, summary, text }): Command => ({
      id: executionId,
      group: 'Calls',
      label: summary ? <CallTitle call={summary} /> : <Line text={text ?? executionId} />,
      note: summary && <CallOutcome call={summary} />,
      run: () => go(`/executions/${executionId}`),
    }),
  );
  return { calls: [showAll, ...found], ...(found.length === 0 && { status: 'No calls match.' }) };
}
