//! Publishes events to a stream and determines whether they were stored.

use connection::headers::header_map;
use contracts::{
    envelope::Envelope,
    position::{Position, StreamId},
    subject::Subject,
};
use tokio::time::{Instant, timeout};

use super::{
    append_start::AppendStart,
    call::{Backoff, CallError},
    group::{CommitGuard, GroupOutcome, PreparedEvent},
    journal::JetStreamJournal,
    pipeline,
    publish::{CONFLICTS, publish},
};
use crate::{
    Aggregates as _, Unavailable,
    append::{
        AppendAllError, AppendError, BATCH_EVENTS_MAX, claim_check_digest, is_identical,
        is_past_deadline,
    },
    stored::Raw,
};

/// The result of storing the events of one decision as a batch.
enum BatchOutcome {
    Stored,
    /// The outcome is unknown: some, all or none of the events may be stored. Contains the outcome of the group
    /// commit attempt.
    Unknown(GroupOutcome),
    NotTried,
}

/// What the log contains at the conflicting version.
enum StoredVersion {
    Own(u64),
    Other,
    /// No event is stored at this version: a competing append is in flight, or the broker failed.
    Absent,
}

impl JetStreamJournal {
    pub(super) async fn append_event(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        self.append_one(envelope, AppendStart::now(&self.link), None)
            .await
    }

    /// Stores the events of one decision as a batch if possible, and otherwise one at a time.
    pub(super) async fn append_events(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        let batch_start = AppendStart::now(&self.link);
        if let [first, _, ..] = envelopes {
            let checked = self.check_writable(&first.subject).await;
            checked.map_err(|source| AppendAllError { stored: 0, source })?;
        }
        let mut ungrouped = match self.append_batch(envelopes, batch_start, until).await {
            BatchOutcome::Stored => return Ok(envelopes.len()),
            BatchOutcome::Unknown(joined) => Some((batch_start, joined)),
            BatchOutcome::NotTried => None,
        };
        let may_be_stored = ungrouped.is_some();
        let mut stored = 0;
        for envelope in envelopes {
            if stored > 0 && is_past_deadline(until) {
                // The deadline has passed, so do not append this event. The earlier batch attempt may already have
                // stored it, though. If so, count it as stored, or the caller would attribute the event to another
                // process.
                if may_be_stored && self.is_stored_as_sent(envelope).await {
                    stored += 1;
                    continue;
                }
                break;
            }
            let (start, joined) = ungrouped.take().unzip();
            // Keep the original connection epoch, because all events were decided from the state known in that
            // epoch.
            let start = start.unwrap_or_else(|| AppendStart {
                at: Instant::now(),
                ..batch_start
            });
            match self.append_one(envelope, start, joined).await {
                Ok(_) => stored += 1,
                Err(source) => return Err(AppendAllError { stored, source }),
            }
        }
        Ok(stored)
    }

    /// Stores the events in a group commit or a pipeline.
    async fn append_batch(
        &self,
        envelopes: &[Envelope],
        start: AppendStart,
        until: Option<Instant>,
    ) -> BatchOutcome {
        let [first, _, ..] = envelopes else {
            return BatchOutcome::NotTried;
        };
        let subject = &first.subject;
        let are_consecutive = (subject.version..).zip(envelopes).all(|(version, next)| {
            next.subject.version == version && next.subject.aggregate == subject.aggregate
        });
        let is_inline = |it| matches!(claim_check_digest(it), Ok(None));
        let can_batch = are_consecutive
            && envelopes.len() <= BATCH_EVENTS_MAX
            && envelopes.iter().all(is_inline);
        if !can_batch || !self.supports_batches() || is_past_deadline(until) {
            return BatchOutcome::NotTried;
        }
        let events = || {
            envelopes
                .iter()
                .map(prepare_event)
                .collect::<Option<Vec<_>>>()
        };
        let mut joined = GroupOutcome::Ungrouped(None);
        if let Some(groups) = &self.groups
            && let Some(events) = events()
        {
            let stream = self.count.stream_of(&subject.aggregate);
            let joining = timeout(self.append_deadline, groups.join(stream, events, start));
            // After a timeout the outcome is unknown, so each event is checked individually.
            joined = joining.await.unwrap_or(joined);
        }
        if let GroupOutcome::Stored(_) = joined {
            return BatchOutcome::Stored;
        }
        // Check the deadline again, because waiting for the group commit may have taken a long time.
        let is_late = is_past_deadline(until) || start.is_stale(&self.link);
        if self.pipelines
            && !is_late
            && let Some(events) = events()
        {
            match pipeline::send(&self.link, events).await {
                Ok(()) => return BatchOutcome::Stored,
                Err(error) => {
                    tracing::debug!(%error, "the outcome of a pipelined append is unknown");
                }
            }
        }
        BatchOutcome::Unknown(joined)
    }

    /// Returns `true` if the leader has the event exactly as sent. Returns `false` if the leader is unavailable.
    async fn is_stored_as_sent(&self, envelope: &Envelope) -> bool {
        let stream = self.count.stream_of(&envelope.subject.aggregate);
        matches!(
            self.compare_stored(envelope, stream).await,
            Ok(StoredVersion::Own(_))
        )
    }

    /// Appends one event. `joined` is the outcome of an earlier group commit attempt, if any.
    async fn append_one(
        &self,
        envelope: &Envelope,
        start: AppendStart,
        joined: Option<GroupOutcome>,
    ) -> Result<Position, AppendError> {
        let subject = envelope.subject.text();
        if let Some(digest) = claim_check_digest(envelope)? {
            let upload = self.put(digest, envelope.payload.clone()).await;
            upload.map_err(|source| AppendError::Payload {
                subject: subject.clone(),
                source,
            })?;
        }
        self.check_writable(&envelope.subject).await?;
        let stream = self.count.stream_of(&envelope.subject.aggregate);
        let mut last = CallError::Timeout;
        let attempt = async {
            let joined = match joined {
                Some(joined) => joined,
                None => self.append_in_group(envelope, stream, start).await,
            };
            match joined {
                GroupOutcome::Stored(sequence) => Ok(Position { stream, sequence }),
                GroupOutcome::Ungrouped(commit_guard) => {
                    self.append_with_retries(
                        envelope,
                        &subject,
                        stream,
                        (start, commit_guard),
                        &mut last,
                    )
                    .await
                }
            }
        };
        match timeout(self.append_deadline, attempt).await {
            Ok(result) => result,
            Err(_) => Err(AppendError::Unavailable {
                subject,
                source: Unavailable::new("append an event", last),
            }),
        }
    }

    /// Adds the event to a group commit, if group commit is enabled.
    async fn append_in_group(
        &self,
        envelope: &Envelope,
        stream: StreamId,
        start: AppendStart,
    ) -> GroupOutcome {
        let ungrouped = GroupOutcome::Ungrouped(None);
        let Some(groups) = &self.groups else {
            return ungrouped;
        };
        match prepare_event(envelope) {
            Some(event) => groups.join(stream, vec![event], start).await,
            // The event cannot be sent. The individual append will report the error.
            None => ungrouped,
        }
    }

    /// Resends the same bytes until the broker accepts or definitively rejects them. After a reconnection,
    /// continues only if the preceding event is still stored.
    async fn append_with_retries(
        &self,
        envelope: &Envelope,
        subject: &str,
        stream: StreamId,
        (mut start, mut commit_guard): (AppendStart, Option<CommitGuard>),
        last: &mut CallError,
    ) -> Result<Position, AppendError> {
        let guard = concurrency_filter(envelope);
        let headers = conditional_headers(envelope, &guard);
        let at = |sequence| Position { stream, sequence };
        let mut backoff = Backoff::default();
        loop {
            if start.is_expired() {
                return Err(AppendError::Unavailable {
                    subject: subject.to_owned(),
                    source: Unavailable::new("append an event", last.clone()),
                });
            }
            let epoch = self.link.epoch();
            if start.epoch != epoch {
                drop(commit_guard.take());
                match self.has_predecessor(envelope, stream).await {
                    Ok(true) => start.epoch = epoch,
                    Ok(false) => {
                        return Err(AppendError::Conflict {
                            subject: subject.to_owned(),
                        });
                    }
                    Err(error) => {
                        *last = error;
                        backoff.wait().await;
                        continue;
                    }
                }
            }
            let published = publish(&self.link, subject, &headers, envelope.stored_payload()).await;
            drop(commit_guard.take());
            match published {
                Ok(sequence) => return Ok(at(sequence)),
                Err(error)
                    if error
                        .api_code()
                        .is_some_and(|code| CONFLICTS.contains(&code)) =>
                {
                    match self.compare_stored(envelope, stream).await {
                        Ok(StoredVersion::Own(sequence)) => return Ok(at(sequence)),
                        Ok(StoredVersion::Other) => {
                            return Err(AppendError::Conflict {
                                subject: subject.to_owned(),
                            });
                        }
                        Ok(StoredVersion::Absent) => *last = error,
                        Err(error) => *last = error,
                    }
                }
                Err(error) if error.is_transient() => *last = error,
                Err(error) => {
                    return Err(AppendError::Rejected {
                        subject: subject.to_owned(),
                        reason: error.to_string(),
                    });
                }
            }
            backoff.wait().await;
        }
    }

    /// Returns `true` if the leader has the preceding event. After a power loss the broker may have lost its last
    /// few seconds of writes, and the optimistic concurrency check does not detect missing earlier events.
    async fn has_predecessor(
        &self,
        envelope: &Envelope,
        stream: StreamId,
    ) -> Result<bool, CallError> {
        let Subject {
            aggregate, version, ..
        } = &envelope.subject;
        if *version == 1 {
            return Ok(true);
        }
        let filter = aggregate.version_filter(version - 1);
        let before = self.last_message(&stream.name(), &filter).await?;
        let hash = before.map(|(_, before)| before.stored_hash().to_string());
        Ok(hash.as_deref() == envelope.headers.get("ce-prevhash"))
    }

    /// Compares the leader's event at this version byte for byte with the one sent.
    async fn compare_stored(
        &self,
        envelope: &Envelope,
        stream: StreamId,
    ) -> Result<StoredVersion, CallError> {
        let aggregate = &envelope.subject.aggregate;
        let filter = aggregate.version_filter(envelope.subject.version);
        if let Some((sequence, stored)) = self.last_message(&stream.name(), &filter).await? {
            let sent = Raw {
                payload: envelope.stored_payload(),
                ..Raw::from(envelope)
            };
            return Ok(if is_identical(&stored, &sent) {
                StoredVersion::Own(sequence)
            } else {
                StoredVersion::Other
            });
        }
        // The concurrency check for version 1 covers the whole aggregate, which may contain only later versions.
        let any = self
            .last_message(&stream.name(), &aggregate.filter())
            .await?;
        Ok(match any {
            Some(_) if envelope.subject.version == 1 => StoredVersion::Other,
            Some(_) | None => StoredVersion::Absent,
        })
    }
}

/// Converts the event for a group commit. Returns `None` if it cannot be sent.
fn prepare_event(envelope: &Envelope) -> Option<PreparedEvent> {
    let subject = envelope.subject.text();
    let guard = concurrency_filter(envelope);
    let headers = conditional_headers(envelope, &guard);
    let bytes = headers.iter().map(|(name, value)| name.len() + value.len());
    let payload = envelope.stored_payload();
    Some(PreparedEvent {
        aggregate: envelope.subject.aggregate.clone(),
        bytes: subject.len() + bytes.sum::<usize>() + payload.len(),
        subject,
        headers: header_map(headers)?,
        payload,
    })
}

/// Returns the subject filter for the optimistic concurrency check. No stored message may match it.
fn concurrency_filter(envelope: &Envelope) -> String {
    let aggregate = &envelope.subject.aggregate;
    match envelope.subject.version {
        1 => aggregate.filter(),
        version => aggregate.version_filter(version),
    }
}

/// Returns the event's headers, including those for the optimistic concurrency check.
fn conditional_headers<'a>(envelope: &'a Envelope, guard: &'a str) -> Vec<(&'a str, &'a str)> {
    let guards = [
        ("Nats-Expected-Last-Subject-Sequence", "0"),
        ("Nats-Expected-Last-Subject-Sequence-Subject", guard),
    ];
    guards.into_iter().chain(envelope.headers.iter()).collect()
}
