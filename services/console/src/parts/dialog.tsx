import type { ComponentChildren } from 'preact';
import { useEffect, useId, useRef } from 'preact/hooks';

interface Props {
  title: string;
  close: () => void;
  children: ComponentChildren;
}

/** A dialog that keeps the keyboard inside and gives the focus back. The browser does both. */
export function Dialog({ title, close, children }: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useEffect(() => {
    const before = document.activeElement;
    element.current?.showModal();
    return () => {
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
      {...{ closedby: 'any' }}
    >
      <div class="dialog">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

interface EndProps {
  close: () => void;
  /** What went wrong. */
  trouble?: string;
  isOff: boolean;
  /** The word on the button that sends the form. */
  children: ComponentChildren;
}

/** The end of a form in a dialog: the way back, and the way on. */
export function FormEnd({ close, trouble, isOff, children }: EndProps) {
  return (
    <>
      {trouble && (
        <p class="note note-failed" role="alert">
          {trouble}
        </p>
      )}
      <div class="actions">
        <button type="button" onClick={close}>
          Back
        </button>
        <button type="submit" class="main" disabled={isOff}>
          {children}
        </button>
      </div>
    </>
  );
}
