import { Age } from './time';

/** Warns an approver that nobody may be waiting for the result. */
export function Disconnected({ at }: { at: string | null | undefined }) {
  if (!at) return null;
  return (
    <p class="disconnected">
      The caller disconnected <Age at={at} /> ago and may never see the result.
    </p>
  );
}
