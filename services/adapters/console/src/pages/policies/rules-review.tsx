import { useRef, useState } from 'preact/hooks';
import { invoke } from '../../api/invoke';
import type { Bundle } from '../../api/types';
import { isSameRule, type Rule, rulesOf } from '../../model/rules';
import { ChangeReview, type Prepared } from './change-review';

interface Props {
  title: string;
  confirm: string;
  message: string;
  /** Applies the change to the rules that are active at the time of the review. */
  edit: (rules: Rule[]) => Rule[];
  onActivated: () => void;
  close: () => void;
}

/** Reviews a change of the rules. Other rules may have become invalid, for example because their tool was removed. */
export function RulesReview({ edit, ...props }: Props) {
  const [dropped, setDropped] = useState<Rule[]>([]);
  const latest = useRef<{ before: Rule[]; after: Rule[] }>({ before: [], after: [] });
  const prepare = (active: Bundle | undefined) => {
    const before = rulesOf(active);
    const after = edit(before).filter((rule) => !dropped.some((other) => isSameRule(rule, other)));
    latest.current = { before, after };
    return invoke('policy.prepare', { rules: after });
  };
  const remedy = ({ rule: index }: Prepared['errors'][number]) => {
    const rule = index === undefined ? undefined : latest.current.after[index];
    if (!rule || !latest.current.before.includes(rule)) return null;
    return (
      <button type="button" onClick={() => setDropped([...dropped, rule])}>
        Remove that rule too
      </button>
    );
  };
  return <ChangeReview {...props} prepare={prepare} revision={dropped.length} remedy={remedy} />;
}
