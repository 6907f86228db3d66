//! One conformance suite for all implementations of the log, followed by tests that need a real broker.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests need no deterministic IDs or timestamps"
)]

mod appending;
mod archiver;
mod archiving;
mod backends;
mod broker_permissions;
mod callers;
mod consumers;
mod consuming;
mod crashes;
mod durable_timers;
mod erasing;
mod faults;
mod following;
mod grouping;
mod included;
mod lagging;
mod latest;
mod links;
mod placing;
mod samples;
mod servers;
mod shipping;
mod starting;
mod stored;
mod storing;
mod subjects;
mod tiers;

// Private modules are included here, because the library has no test binary of its own.
#[path = "../../src/jetstream/suspend.rs"]
mod pulse;
#[allow(dead_code, reason = "the library uses all of it")]
#[path = "../../src/jetstream/versions.rs"]
mod versions;

macro_rules! conform {
    ($($cases:tt)+) => {
        each! { $($cases)+ }
        grouped! { $($cases)+ }
    };
}

/// Runs each case in memory, on one server with one stream and with four, and on three servers.
macro_rules! each {
    ($($module:ident: $($case:ident)+;)+) => {
        mod memory {
            $($(#[tokio::test]
            async fn $case() {
                crate::$module::$case(&crate::backends::World::memory(4)).await;
            })+)+
        }

        mod one_stream {
            $($(#[tokio::test]
            async fn $case() {
                crate::$module::$case(&crate::backends::World::one_server(1).await).await;
            })+)+
        }

        mod four_streams {
            $($(#[tokio::test]
            async fn $case() {
                crate::$module::$case(&crate::backends::World::one_server(4).await).await;
            })+)+
        }

        /// Runs all cases sequentially on one log, because a three-server cluster is slow to start.
        #[tokio::test]
        async fn three_servers_conform() {
            let world = backends::World::three_servers(4).await;
            $($(
                eprintln!("{}", stringify!($case));
                crate::$module::$case(&world).await;
            )+)+
        }
    };
}

/// Runs the append cases again on servers that fsync every append, where concurrent appends use group commit.
macro_rules! grouped {
    (appending: $($case:ident)+; $($others:tt)*) => {
        mod in_groups {
            $(#[tokio::test]
            async fn $case() {
                let world = crate::backends::World::one_server_that_fsyncs(1).await;
                crate::appending::$case(&world).await;
            })+
        }

        #[tokio::test]
        async fn three_servers_that_fsync_conform() {
            let world = backends::World::three_servers_that_fsync(4).await;
            $(
                eprintln!("{}", stringify!($case));
                crate::appending::$case(&world).await;
            )+
        }
    };
}

conform! {
    appending:
        exactly_one_of_64_concurrent_writers_of_a_version_wins
        a_repeated_append_is_recognized_by_its_bytes
        the_same_event_id_from_another_writer_is_a_conflict
        the_same_event_id_in_two_workspaces_is_two_events
        a_first_version_is_rejected_if_later_versions_exist
        a_multi_event_append_stops_at_the_first_conflict
        no_event_is_stored_after_a_rejected_one
        only_the_first_event_is_sent_after_the_deadline
        an_aggregate_of_2000_events_loads
        history_pages_are_limited_in_events_and_bytes
        a_reader_of_a_long_task_gets_every_event_that_it_lacks
        many_large_histories_can_be_read_concurrently
        an_unknown_aggregate_has_an_empty_history
        a_confirmed_read_has_the_last_event
        before_returns_a_prefix_of_the_preceding_events
        a_gap_and_a_broken_chain_are_reported_as_corruption
        an_event_of_a_newer_version_is_not_poison
        a_large_payload_round_trips_through_the_object_store
        objects_are_stored_under_their_digest;
    archiving:
        an_aggregate_loads_completely_wherever_the_tier_boundary_is
        an_unknown_aggregate_is_found_in_neither_tier
        fetching_finds_any_sequences_in_both_tiers
        paging_crosses_the_tier_boundary
        reading_covers_both_tiers_without_gaps
        a_tail_starts_in_the_archive_and_continues_live
        an_append_on_a_purged_version_is_stored_and_detected_as_a_fork;
    consuming:
        only_the_subscribed_events_are_delivered
        an_acknowledged_message_is_never_redelivered
        an_unacknowledged_message_is_redelivered_after_ack_wait
        a_message_in_progress_is_not_redelivered
        a_released_message_is_redelivered_after_its_delay
        a_clean_stop_releases_all_messages_immediately
        a_consumer_reports_its_unacknowledged_and_pending_messages
        two_processes_share_the_work
        an_undecodable_message_is_delivered_as_such;
    following:
        reading_resumes_from_a_position
        reads_and_tails_include_the_broker_timestamp
        a_tail_delivers_existing_and_new_events
        a_stream_tail_delivers_only_its_stream_completely_across_batches
        a_tail_buffers_a_limited_number_of_bytes
        a_tail_of_one_aggregate_shows_nothing_else
        waits_for_outcomes_miss_no_event
        a_tail_beyond_the_end_is_rejected
        a_request_is_handled_by_one_of_the_responders;
    latest:
        the_last_events_are_read_without_the_history;
    durable_timers:
        a_timer_fires_once_and_is_gone_when_acknowledged
        a_timer_for_the_end_of_time_waits
        arming_again_replaces
        a_timer_with_keep_existing_is_not_postponed
        a_timer_of_the_past_fires_at_once
        executions_are_found_by_the_timers_that_they_wait_for
        a_timer_fires_after_its_relative_delay
        a_timer_wakes_only_its_service
        a_turn_reaches_every_listener;
}
