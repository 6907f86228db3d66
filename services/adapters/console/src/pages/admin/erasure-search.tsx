import { useEffect, useState } from 'preact/hooks';
import { may } from '../../api/client';
import { allPages, invoke } from '../../api/invoke';
import { InvalidField } from '../../model/form-input';
import { bestMatches, type Candidate, parseTargets, searchValues, targetGroups } from '../../model/retention';
import { FormDialog, TextField, type Values } from '../../parts/form-dialog';

/** Search values are personal data, so they exist only in memory and in request bodies. */
export interface Matches {
  containing: string[];
  unmatched: string[];
  /** The matching requesters and approvers, which tombstones must omit. */
  names: string[];
  includeUnresolved: boolean;
  items: Candidate[];
}

export function ErasureSearch({
  onFound,
  close,
}: {
  onFound: (matches: Matches) => void;
  close: () => void;
}) {
  const [control] = useState(() => new AbortController());
  useEffect(() => () => control.abort(), []);
  const maySearch = may('evidence.read') && may('execution.read');
  const search = async ({ text }: Values) => {
    const containing = searchValues(text('containing'));
    const targets = parseTargets(text('targets'));
    if (containing.length + targets.length === 0) {
      throw new InvalidField(maySearch ? 'containing' : 'targets', 'Specify the data to find.');
    }
    const includeUnresolved = text('includeUnresolved') !== '';
    const pages =
      containing.length > 0
        ? await allPages('erasure.preview', { containing, includeUnresolved }, control.signal)
        : [];
    for (const group of targetGroups(targets)) {
      pages.push(await invoke('erasure.preview', { targets: group, includeUnresolved }, control.signal));
    }
    const unmatched = containing.filter(
      (_, index) => !pages.some((page) => page.matchedValues?.includes(index)),
    );
    onFound({
      containing,
      unmatched,
      names: [...new Set(pages.flatMap((page) => page.names ?? []))],
      includeUnresolved,
      items: bestMatches(pages.flatMap(({ items }) => items)),
    });
  };
  return (
    <FormDialog title="Find data to erase" confirm="Find data" action={search} close={close}>
      <p>
        First delete the person’s data in your tools, or it may be recorded again. The search erases nothing.
      </p>
      {maySearch && (
        <TextField
          name="containing"
          label="Values to search for"
          hint="One per line, such as an email address or a customer number. Include every spelling. A value under 4 characters matches only a user’s name."
          isMultiline
        />
      )}
      <TextField
        name="targets"
        label={maySearch ? 'IDs (optional)' : 'IDs'}
        hint="One per line: an execution ID, task:ID, schedule:ID or message:NUMBER."
        isMultiline
      />
      <label class="check">
        <input type="checkbox" name="includeUnresolved" />
        Also erase executions with an unknown outcome or an open incident
      </label>
    </FormDialog>
  );
}
