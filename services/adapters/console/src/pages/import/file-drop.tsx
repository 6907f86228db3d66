import { useState } from 'preact/hooks';
import { errorMessage, randomId } from '../../api/client';
import { Icon } from '../../parts/icon';
import { Line } from '../../parts/untrusted-text';
import type { ChosenFile } from './use-import';

const MEBIBYTES_MAX = 8;
const SHEET_ICON = 'M4 3h12v14H4zM4 8h12M4 12.5h12M8.5 8v9';

interface Props {
  file: ChosenFile | undefined;
  change: (file: ChosenFile | undefined) => void;
}

/** A file input that covers a drop zone, so that the browser handles both clicks and drops. */
export function FileDrop({ file, change }: Props) {
  const [failure, setFailure] = useState('');
  const [isDraggedOver, setDraggedOver] = useState(false);
  const read = async (element: HTMLInputElement) => {
    const chosen = element.files?.[0];
    if (!chosen) return;
    // Selecting the corrected file must fire another event.
    element.value = '';
    setFailure('');
    try {
      if (chosen.size > MEBIBYTES_MAX * 2 ** 20)
        throw new Error(`The file is larger than ${MEBIBYTES_MAX} MiB. Split it, or save only the list.`);
      change({ id: randomId(), name: chosen.name, base64: await toBase64(chosen) });
    } catch (error) {
      change(undefined);
      setFailure(errorMessage(error));
    }
  };
  return (
    <>
      <div class={isDraggedOver ? 'file-drop is-over' : 'file-drop'}>
        <Icon path={SHEET_ICON} size={24} />
        <strong>{file ? <Line text={file.name} /> : 'Drop a CSV or XLSX file here'}</strong>
        <small>
          {file ? 'Drop or select another file to replace it' : 'Or select one. Up to 10,000 rows.'}
        </small>
        <input
          type="file"
          aria-label="Spreadsheet file"
          accept=".csv,.tsv,.txt,.xlsx,.xlsm"
          onChange={(event) => read(event.currentTarget)}
          onDragEnter={() => setDraggedOver(true)}
          onDragLeave={() => setDraggedOver(false)}
          onDrop={() => setDraggedOver(false)}
        />
      </div>
      {failure && (
        <p class="note" role="alert">
          {failure}
        </p>
      )}
    </>
  );
}

function toBase64(file: File): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).split('base64,')[1] ?? '');
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(file);
  });
}
