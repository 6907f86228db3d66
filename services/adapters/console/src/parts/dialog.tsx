import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Message } from './untrusted-text';

interface Props {
  title: string;
  close: () => void;
  /** Whether a click on the backdrop closes the dialog even after the user has typed in it. */
  isDisposable?: boolean;
  children: ComponentChildren;
}

/** A modal dialog. The browser traps the focus and restores it on close. */
export function Dialog({ title, close, isDisposable, children }: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  // A stray click on the backdrop must not discard what the user has entered.
  const [isEdited, setEdited] = useState(false);
  // A deferred effect would lose the keys that are typed immediately after a shortcut.
  useLayoutEffect(() => {
    const before = document.activeElement;
    const dialog = element.current;
    dialog?.showModal();
    return () => {
      dialog?.close();
      if (before instanceof HTMLElement && before.isConnected) before.focus();
    };
  }, []);
  return (
    <dialog
      ref={element}
      aria-labelledby={id}
      onCancel={(event) => {
        event.preventDefault();
        close();
      }}
      onChange={() => setEdited(!isDisposable)}
      {...{ closedby: isEdited ? 'closerequest' : 'any' }}
    >
      <div class="dialog">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

interface FooterProps {
  close: () => void;
  /** The error message to display. */
  failure?: string;
  isDisabled: boolean;
  /** The label of the submit button. */
  children: ComponentChildren;
}

/** The footer of a dialog form, with Back and submit buttons. */
export function FormFooter({ close, failure, isDisabled, children }: FooterProps) {
  return (
    <>
      {failure && (
        <p class="note note-failed" role="alert">
          <Message text={failure} />
        </p>
      )}
      <div class="actions">
        <button type="button" onClick={close}>
          Back
        </button>
        <button type="submit" class="main" disabled={isDisabled}>
          {children}
        </button>
      </div>
    </>
  );
}
