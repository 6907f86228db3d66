import type { ComponentChildren } from 'preact';

interface Props {
  title: ComponentChildren;
  description?: ComponentChildren;
  /** Buttons, links or a search field that apply to the whole page. */
  actions?: ComponentChildren;
}

/** The top of a page: its only `h1`, one sentence that explains the page, and its main actions. */
export function PageHeader({ title, description, actions }: Props) {
  return (
    <div class="page-header">
      <div>
        <h1>{title}</h1>
        {description && <p>{description}</p>}
      </div>
      {actions && <div class="page-actions">{actions}</div>}
    </div>
  );
}
