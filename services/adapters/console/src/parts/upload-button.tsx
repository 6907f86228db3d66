import { useRef } from 'preact/hooks';
import { errorMessage } from '../api/client';
import { decodeFile } from '../model/form-input';

/** The server's limit for a manifest, which is its largest input. */
const MEBIBYTES_MAX = 12;

interface Props {
  label: string;
  accept: string;
  /** Receives the file's text. It can throw to reject the file. */
  onText: (text: string) => void;
  /** Receives an empty string when a new file is selected. */
  setFailure: (message: string) => void;
}

export function UploadButton({ label, accept, onText, setFailure }: Props) {
  const input = useRef<HTMLInputElement>(null);
  const read = async (element: HTMLInputElement) => {
    const file = element.files?.[0];
    if (!file) return;
    // Selecting the same file again must fire another event.
    element.value = '';
    setFailure('');
    try {
      if (file.size > MEBIBYTES_MAX * 2 ** 20) throw new Error(`The file exceeds ${MEBIBYTES_MAX} MiB.`);
      onText(decodeFile(new Uint8Array(await file.arrayBuffer())));
    } catch (error) {
      setFailure(`${file.name}: ${errorMessage(error)}`);
    }
  };
  return (
    <>
      <button type="button" onClick={() => input.current?.click()}>
        {label}
      </button>
      <input ref={input} type="file" accept={accept} hidden onChange={(event) => read(event.currentTarget)} />
    </>
  );
}
