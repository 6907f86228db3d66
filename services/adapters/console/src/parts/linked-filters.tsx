import { segmentLabel } from '../model/overview';
import { setQuery } from '../router';
import { Timestamp } from './time';
import '../styles/linked-filters.css';

const time = (text: string) => (Number.isNaN(Date.parse(text)) ? text : <Timestamp at={text} />);

const LABELS = {
  schedule: (id: string) => `Schedule: ${id}`,
  segment: segmentLabel,
  from: (at: string) => <>From {time(at)}</>,
  to: (at: string) => <>Before {time(at)}</>,
};

/** The filters that links from other pages set, each with a button that removes it. */
export function LinkedFilters({ url }: { url: URL }) {
  return (
    <p class="linked-filters">
      {Object.entries(LABELS).map(([name, label]) => {
        const value = url.searchParams.get(name);
        return value ? (
          <button
            key={name}
            type="button"
            title="Remove this filter"
            onClick={() => setQuery({ [name]: null })}
          >
            {label(value)} ×
          </button>
        ) : null;
      })}
    </p>
  );
}
