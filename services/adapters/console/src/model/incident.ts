const HEADLINES: Record<string, string> = {
  POISON_MESSAGE: 'A message could not be processed',
  INVARIANT_VIOLATED: 'An internal error stopped a request',
  AGGREGATE_CORRUPT: 'A stored history is inconsistent',
  EVENTS_LOST: 'The event log has lost its newest events',
  LOG_FORKED: 'The event log has conflicting events',
  OUTCOME_CONTRADICTED: 'A call that was marked as not done took effect',
  COMPENSATION_FAILED: 'A rollback may have left a change in place',
  SCHEDULE_REFUSED: 'A scheduled request was not accepted',
  SCHEDULE_MISSED: 'A schedule missed some of its runs',
};

export const incidentHeadline = (code: string) => HEADLINES[code] ?? 'A service reported a problem';
