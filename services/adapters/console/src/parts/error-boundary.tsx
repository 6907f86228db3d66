import { Component, type ComponentChildren } from 'preact';
import { ErrorState } from './load';

interface Props {
  /** The current page. The error is cleared when it changes. */
  path: string;
  children: ComponentChildren;
}

interface State {
  error?: unknown;
  path: string;
}

/** Prevents a rendering error in one page from breaking the rest of the console. */
export class ErrorBoundary extends Component<Props, State> {
  override state: State = { path: this.props.path };

  static override getDerivedStateFromError(error: unknown): Partial<State> {
    return { error };
  }

  static override getDerivedStateFromProps({ path }: Props, state: State): State | null {
    return path === state.path ? null : { path, error: undefined };
  }

  override render() {
    const { error } = this.state;
    if (error === undefined) return this.props.children;
    return <ErrorState error={error} retry={() => location.reload()} />;
  }
}
