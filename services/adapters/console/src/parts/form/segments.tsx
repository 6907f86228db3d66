import { useId } from 'preact/hooks';

interface Props<Value extends string> {
  label: string;
  options: Record<Value, string>;
  value: Value;
  change: (value: Value) => void;
}

/** A row of radio buttons. */
export function Segments<Value extends string>({ label, options, value, change }: Props<Value>) {
  const name = useId();
  return (
    <fieldset class="segmented">
      <legend>{label}</legend>
      {(Object.keys(options) as Value[]).map((one) => (
        <label key={one}>
          <input type="radio" name={name} checked={one === value} onChange={() => change(one)} />
          {options[one]}
        </label>
      ))}
    </fieldset>
  );
}
