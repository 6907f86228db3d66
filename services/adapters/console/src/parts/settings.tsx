/** The layout of administration pages. */
import type { ComponentChildren } from 'preact';
import type { Tone } from '../model/labels';
import '../styles/settings.css';
import { ErrorState, type Loaded, Skeleton } from './load';
import { StatusIcon } from './status-icon';

interface SectionProps {
  title: string;
  about: string;
  controls?: ComponentChildren;
  children: ComponentChildren;
}

export function Section({ title, about, controls, children }: SectionProps) {
  return (
    <section class="settings" aria-label={title}>
      <header>
        <div>
          <h2>{title}</h2>
          <p>{about}</p>
        </div>
        {controls && <div class="settings-controls">{controls}</div>}
      </header>
      {children}
    </section>
  );
}

interface RowProps {
  tone?: Tone;
  title: ComponentChildren;
  controls?: ComponentChildren;
  children?: ComponentChildren;
}

export function Row({ tone, title, controls, children }: RowProps) {
  return (
    <li class="settings-row" data-row tabIndex={-1}>
      {tone && <StatusIcon tone={tone} />}
      <div class="settings-main">
        <h3>{title}</h3>
        {children}
      </div>
      {controls && <div class="settings-controls">{controls}</div>}
    </li>
  );
}

/** Displays the error of a load, or a placeholder until its first result. */
export function LoadStatus({ of }: { of: Loaded<unknown> }) {
  if (of.error !== undefined) return <ErrorState error={of.error} retry={of.reload} />;
  return of.value === undefined && of.isLoading ? <Skeleton rows={2} /> : null;
}
