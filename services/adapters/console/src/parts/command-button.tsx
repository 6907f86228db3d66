import { useEffect, useState } from 'preact/hooks';
import { CommandMenu } from './command-menu';
import { ICONS, Icon } from './icon';
import { COMMAND_KEY } from './shortcuts';

/** Opens the command menu. The menu is in the entry bundle, so that no key press is lost while it loads. */
export function CommandButton() {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const hasModifier = (event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey;
      if (!hasModifier || event.key.toLowerCase() !== 'k') return;
      event.preventDefault();
      // A command could discard the form in another dialog.
      setOpen(!document.querySelector('dialog[open]'));
    };
    document.addEventListener('keydown', onKeyDown);
    return () => document.removeEventListener('keydown', onKeyDown);
  }, []);
  return (
    <>
      <button
        type="button"
        class="command-button"
        aria-label="Search commands and calls"
        aria-keyshortcuts="Control+K Meta+K"
        onClick={() => setOpen(true)}
      >
        <Icon path={ICONS.search} size={16} />
        <span>Search</span>
        <kbd data-keys={`${COMMAND_KEY} K`} />
      </button>
      {isOpen && <CommandMenu close={() => setOpen(false)} />}
    </>
  );
}
