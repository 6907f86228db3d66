import { useEffect, useRef, useState } from 'preact/hooks';
import { me } from '../api/client';
import { inWorkspace } from '../api/workspace';
import { countOf } from '../model/count';
import { type CsvRow, EXPORT_ROWS_MAX, localTime, toCsv } from '../model/csv';
import { saveFile } from '../save-file';
import { useSubmit } from './use-submit';

type Rows = Iterable<CsvRow> | AsyncIterable<CsvRow>;

interface Props {
  /** The start of the file name. */
  name: string;
  /** Every row that matches the list's filters. For a paged list, pass an async generator. */
  rows: CsvRow[] | ((signal: AbortSignal) => Rows | Promise<Rows>);
}

/** Saves a list as a CSV file, and reports how many rows the file has and whether any were omitted. */
export function ExportButton({ name, rows }: Props) {
  const [status, setStatus] = useState('');
  const control = useRef<AbortController>(undefined);
  useEffect(() => () => control.current?.abort(), []);

  const { submit, isBusy, failure } = useSubmit(async () => {
    control.current = new AbortController();
    setStatus('');
    const source = typeof rows === 'function' ? await rows(control.current.signal) : rows;
    const collected: CsvRow[] = [];
    let isTruncated = false;
    for await (const row of source) {
      isTruncated = collected.length === EXPORT_ROWS_MAX;
      if (isTruncated) break;
      collected.push(row);
      if (collected.length % 500 === 0) setStatus(`Loaded ${countOf(collected.length, 'row')}…`);
    }
    if (collected.length === 0) return setStatus('Nothing to export');

    const day = localTime(new Date()).slice(0, 10);
    saveFile(
      `${name}-${day}${isTruncated ? '-partial' : ''}.csv`,
      toCsv(collected),
      'text/csv;charset=utf-8',
    );
    const count = countOf(collected.length, 'row');
    setStatus(
      isTruncated
        ? `Exported only the first ${count}, which is the limit. Narrow the filters to export the rest.`
        : `Exported ${count}`,
    );
  });

  return (
    <span class="export">
      <small class={failure ? 'export-failure' : undefined} aria-live="polite">
        {failure ? `Nothing was exported: ${failure}` : status}
      </small>
      <button
        type="button"
        title={`Save all matching rows, up to ${EXPORT_ROWS_MAX.toLocaleString('en')}`}
        aria-busy={isBusy}
        onClick={submit}
      >
        {isBusy ? 'Exporting…' : 'Export CSV'}
      </button>
    </span>
  );
}

/** Returns a link to a console page that works from a file, in the current workspace. */
export const absoluteLink = (path: string) =>
  location.origin + inWorkspace(location.origin + path, me.value?.workspace ?? '');
