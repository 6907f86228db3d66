import type { DeclaredRisk } from '../api/types';
import { RISK, type Tone } from '../model/labels';

/** The shape inside each icon, so that color is never the only distinction. */
const SHAPES: Record<Tone, string> = {
  person: 'M8 4.1a1.9 1.9 0 1 1 0 3.8a1.9 1.9 0 1 1 0-3.8zM4.6 11.7c0-2 1.4-3 3.4-3s3.4 1 3.4 3z',
  unknown: 'M5.9 6.4a2.1 2.1 0 1 1 3.2 1.8c-.7.4-1.1.7-1.1 1.5M8 10.7v1.5',
  active: 'M8 5.2a2.8 2.8 0 1 1 0 5.6a2.8 2.8 0 1 1 0-5.6z',
  done: 'M4.7 8.3l2.3 2.3l4.4-4.9',
  failed: 'M5.4 5.4l5.2 5.2M10.6 5.4l-5.2 5.2',
  refused: 'M4.6 8h6.8',
  held: 'M6.2 5.4v5.2M9.8 5.4v5.2',
  idle: '',
};

/** A status icon. It is hidden from screen readers, because the adjacent text has the same meaning. */
export function StatusIcon({ tone, size = 16 }: { tone: Tone; size?: number }) {
  return (
    <svg class={`signal tone-${tone}`} width={size} height={size} viewBox="0 0 16 16" aria-hidden="true">
      <StatusShape tone={tone} />
    </svg>
  );
}

export function StatusBadge({ tone, label }: { tone: Tone; label: string }) {
  return (
    <span class="state">
      <StatusIcon tone={tone} />
      <span>{label}</span>
    </span>
  );
}

export function StatusShape({ tone }: { tone: Tone }) {
  return (
    <>
      {tone === 'refused' ? (
        <path class="signal-body" d="M5.1 1h5.8L15 5.1v5.8L10.9 15H5.1L1 10.9V5.1z" />
      ) : (
        <circle class="signal-body" cx="8" cy="8" r={tone === 'idle' ? 4.5 : 7} />
      )}
      <path class="signal-shape" d={SHAPES[tone]} />
    </>
  );
}

const LEVELS = { low: 1, medium: 2, high: 3, blocked: 3 };

export function Risk({
  tier,
  isShort,
}: {
  tier: DeclaredRisk | 'blocked' | null | undefined;
  isShort?: boolean;
}) {
  if (!tier) return <span class="quiet">–</span>;
  const label = RISK[tier];
  return (
    <span class={`risk risk-${tier}`}>
      <svg width="13" height="12" viewBox="0 0 13 12" aria-hidden="true">
        {[0, 1, 2].map((bar) => (
          <rect
            key={bar}
            class={bar < LEVELS[tier] ? 'risk-on' : 'risk-off'}
            x={bar * 4.5}
            y={8 - bar * 4}
            width="3.5"
            height={4 + bar * 4}
          />
        ))}
      </svg>
      {isShort ? label.replace(' risk', '') : label}
    </span>
  );
}
