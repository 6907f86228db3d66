import { Component, type ComponentChildren } from 'preact';
import { Trouble } from './load';

interface Props {
  /** What is shown. A failure ends with it. */
  place: string;
  children: ComponentChildren;
}

interface State {
  error?: unknown;
  place: string;
}

/** Keeps a fault in one page from taking the others along. */
export class Safety extends Component<Props, State> {
  override state: State = { place: this.props.place };

  static override getDerivedStateFromError(error: unknown): Partial<State> {
    return { error };
  }

  static override getDerivedStateFromProps({ place }: Props, state: State): State | null {
    return place === state.place ? null : { place, error: undefined };
  }

  override render() {
    const { error } = this.state;
    if (error === undefined) return this.props.children;
    return <Trouble error={error} retry={() => location.reload()} />;
  }
}
