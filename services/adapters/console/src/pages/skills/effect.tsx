import type { ActionSummary } from '../../api/types';
import { EFFECTS } from '../../model/manifest';

export function Effect({ effect }: Pick<ActionSummary, 'effect'>) {
  return <span class={`effect effect-${effect}`}>{EFFECTS[effect] ?? effect}</span>;
}
