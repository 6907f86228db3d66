interface Props {
  isRevealed: boolean;
  /** What the reader should know while the values are masked. */
  whileMasked: string;
  toggle: () => void;
  failure?: string | undefined;
}

/** Shows or hides the masked values of a call. */
export function RevealControl({ isRevealed, whileMasked, toggle, failure }: Props) {
  return (
    <p class="cut">
      {isRevealed
        ? 'If these values belong to someone else, the access log records that you revealed them.'
        : whileMasked}{' '}
      <button type="button" class="more" onClick={toggle}>
        {isRevealed ? 'Hide secrets' : 'Reveal secrets'}
      </button>
      {failure && <span role="alert"> {failure}</span>}
    </p>
  );
}
