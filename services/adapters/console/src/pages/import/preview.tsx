/** What the file would submit: open problems, totals, the first rows, and the rows that are not included. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { countOf } from '../../model/count';
import { sentenceCase } from '../../model/labels';
import { localizeMoney } from '../../model/money';
import { Money } from '../../parts/call';
import { Line, UntrustedText } from '../../parts/untrusted-text';
import { fieldLabel } from './columns';
import { localTimeZone } from './file-options';
import type { Import, Preview } from './use-import';

const BAD_ROWS_SHOWN = 20;

export function PreviewBody({ state, preview }: { state: Import; preview: Preview }) {
  const { problems, warnings, rows, totals, badRows, skippedRows } = preview;
  return (
    <>
      {problems.map((problem) => (
        <Problem key={problem.message} problem={problem} state={state} />
      ))}
      {rows > 0 && (
        <dl class="import-figures">
          <div>
            <dt>Valid rows</dt>
            <dd>{rows.toLocaleString()}</dd>
          </div>
          {totals.map((total) => (
            <div key={total.currency}>
              <dt>Total</dt>
              <dd>
                <Money amount={total} />
              </dd>
            </div>
          ))}
        </dl>
      )}
      {warnings.map((warning) => (
        <p key={warning} class="notice">
          <Line text={sentenceCase(warning)} />
        </p>
      ))}
      {badRows.length > 0 && <BadRows rows={badRows} />}
      {rows > 0 && <Sample preview={preview} />}
      {skippedRows.length > 0 && (
        <p class="quiet">
          Skipped:{' '}
          <UntrustedText
            text={skippedRows.map(({ line, reason }) => `line ${line} (${reason})`).join(', ')}
          />
        </p>
      )}
    </>
  );
}

function Problem({ problem, state }: { problem: Preview['problems'][number]; state: Import }) {
  const { message, setting, field } = problem;
  const choose = (value: string) =>
    state.update(
      field ? { columns: { ...state.settings.columns, [field]: value } } : { [setting ?? '']: value },
    );
  const zones = [...new Set([localTimeZone(), 'UTC'])].map((zone) => ({ value: zone, label: zone }));
  const choices = setting === 'timeZone' ? zones : problem.choices;
  return (
    <div class="import-problem">
      <p>
        <Line text={sentenceCase(message)} />
      </p>
      {setting && choices.length > 0 && (
        <div class="page-actions">
          {choices.map(({ value, label }) => (
            <button key={value} type="button" onClick={() => choose(value)}>
              <Line text={label.replace(/[\d.]+( [A-Z]{3})?$/, (amount) => localizeMoney(amount))} />
            </button>
          ))}
        </div>
      )}
    </div>
  );
}

function Sample({ preview: { sample, fields, rows } }: { preview: Preview }) {
  const shown = fields.filter(({ name }) => sample.some((row) => Object.hasOwn(row.values, name)));
  const title = rows > sample.length ? `First ${sample.length} valid rows` : 'Valid rows';
  return (
    <Table title={title}>
      <thead>
        <tr>
          <th>Line</th>
          {shown.map((field) => (
            <th key={field.name} class={field.unit && 'end'}>
              <Line text={fieldLabel(field)} />
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {sample.map(({ line, values, amounts }) => (
          <tr key={line}>
            <td>{line}</td>
            {shown.map(({ name, unit }) => {
              const amount = unit && amounts[name];
              return (
                <td key={name} class={unit && 'end'}>
                  {amount ? <Money amount={amount} /> : <Line text={String(values[name] ?? '')} />}
                </td>
              );
            })}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

function BadRows({ rows }: { rows: Preview['badRows'] }) {
  const [isExpanded, setExpanded] = useState(false);
  const shown = isExpanded ? rows : rows.slice(0, BAD_ROWS_SHOWN);
  return (
    <div class="import-bad-rows">
      <Table title={countOf(rows.length, 'bad row')}>
        <thead>
          <tr>
            <th>Line</th>
            <th>Column</th>
            <th>Value</th>
            <th>Problem</th>
          </tr>
        </thead>
        <tbody>
          {shown.flatMap(({ line, errors }) =>
            errors.map(({ column = '', value = '', message }, index) => (
              <tr key={`${line} ${index}`}>
                <td>{line}</td>
                <td>
                  <Line text={column} />
                </td>
                <td>
                  <Line text={value} />
                </td>
                <td>
                  <Line text={sentenceCase(message)} />
                </td>
              </tr>
            )),
          )}
        </tbody>
      </Table>
      {shown.length < rows.length && (
        <button type="button" class="more" onClick={() => setExpanded(true)}>
          Show all {rows.length.toLocaleString('en')}
        </button>
      )}
    </div>
  );
}

function Table({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <>
      <h3>{title}</h3>
      <section class="import-table" aria-label={title} tabIndex={0}>
        <table>{children}</table>
      </section>
    </>
  );
}
