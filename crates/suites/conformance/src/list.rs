//! The list of all scenarios, and the macros that turn it into tests.

/// Generates a test `MODULE::SCENARIO` for each scenario. Takes the name of the runtime and of a function that blocks
/// on a future. Both must be in scope.
///
/// Some scenarios run once more with a key and UDP, as `with_key::SCENARIO`.
#[macro_export]
macro_rules! tests {
    ($runtime:ident, $block_on:ident) => {
        $crate::scenarios! { all $runtime $block_on }
        mod with_key {
            use super::{$block_on, $runtime};

            $crate::flat_tests! { with_key $runtime $block_on
                forming::three_nodes_form_from_one_seed
                forming::keys_set_changed_and_deleted_are_seen
                addresses::host_names_are_resolved
                messages::a_message_is_acknowledged_and_read
                streams::a_stream_carries_bytes_both_ways
                streams::only_a_closed_stream_ends_well
                seeds::three_nodes_form_over_ipv6
                joining::a_running_node_joins_others
                writing::keys_written_together_arrive_together
            }
        }
    };
}

/// Like [`tests`](crate::tests), with only the scenarios that it takes to prove an adapter: its sockets, timers, tasks
/// and resolver. They need no IPv6 and few descriptors.
#[macro_export]
macro_rules! adapter_tests {
    ($runtime:ident, $block_on:ident) => {
        $crate::flat_tests! { in_real_time $runtime $block_on
            addresses::port_zero_is_reported
            addresses::a_connection_has_the_chosen_source
            addresses::host_names_are_resolved
            datagrams::tcp_and_udp_share_one_port
            forming::keys_set_changed_and_deleted_are_seen
            hooks::a_slow_hook_holds_up_nobody
            hostile::a_silent_peer_is_timed_out
            lifecycle::dropping_the_last_handle_stops_the_node
            networks::bound_sockets_carry_gossip
            networks::the_check_for_authors_of_runtimes_passes
            streams::a_stream_carries_bytes_both_ways
            tls::a_cluster_with_certificates_on_both_sides_forms
        }
    };
}

/// Like [`tests`](crate::tests), but omits the scenarios that need real sockets or threads.
#[macro_export]
macro_rules! simulated_tests {
    ($runtime:ident, $block_on:ident) => {
        $crate::scenarios! { simulated $runtime $block_on }
    };
}

/// Lists every scenario, by module. Those in brackets need real sockets or threads.
#[doc(hidden)]
#[macro_export]
macro_rules! scenarios {
    ($which:ident $runtime:ident $block_on:ident) => {
        $crate::make_tests! { $which $runtime $block_on
            forming:
                three_nodes_form_from_one_seed
                keys_set_changed_and_deleted_are_seen
                keys_are_published_again
                a_lifetime_ends_on_time
                a_restarted_node_supersedes_its_former_run
                [];
            addresses:
                listening_and_advertised_address_may_differ
                host_names_are_resolved
                all_addresses_of_a_host_are_tried
                the_advertised_address_changes_while_the_node_runs
                builder_identity_overrides_the_config_closure
                auto_and_network_forms_choose_the_advertised_address
                bad_settings_are_refused_with_a_reason
                [
                    port_zero_is_reported
                    a_connection_has_the_chosen_source
                    bad_addresses_are_refused_with_a_reason
                ];
            events:
                a_prefix_selects_key_changes
                a_slow_subscriber_is_told_what_it_lost
                the_watch_follows_the_live_nodes
                unread_events_do_not_delay_leave
                [
                    between_snapshot_and_events_there_is_no_gap
                ];
            history:
                both_sides_remember_an_exchange
                exchanges_that_fail_are_remembered_as_such
                [];
            hostile:
                a_silent_peer_is_timed_out
                a_peer_that_stalls_is_timed_out
                a_frame_that_never_ends_is_timed_out
                an_inbound_exchange_has_a_deadline_as_a_whole
                a_connection_closed_at_once_is_counted
                a_refused_dial_is_counted
                a_length_of_4_gib_is_rejected
                a_length_past_the_limit_is_rejected
                an_empty_frame_is_rejected
                bytes_after_a_packet_are_rejected
                bytes_after_the_last_packet_are_rejected
                a_peer_that_does_not_read_is_timed_out
                random_bytes_are_rejected
                a_truncated_packet_is_rejected
                an_ack_that_comes_first_is_rejected
                a_packet_of_another_cluster_is_rejected
                clusters_with_different_ids_stay_apart
                bad_answers_are_rejected
                [
                    a_dialled_peer_that_is_silent_is_timed_out
                ];
            limits:
                inbound_exchanges_are_capped
                honest_exchanges_succeed_beside_silent_connections
                accepting_survives_a_lack_of_file_descriptors
                [
                    outbound_exchanges_are_capped
                    rounds_go_on_while_peers_hang
                ];
            messages:
                a_message_is_acknowledged_and_read
                broadcast_and_query_reach_all_other_members
                unsendable_message_is_refused_with_a_reason
                [];
            streams:
                a_stream_carries_bytes_both_ways
                a_stream_carries_bytes_over_tls
                a_stream_carries_bytes_in_memory
                only_a_closed_stream_ends_well
                a_closed_stream_arrives_after_its_drop
                a_writer_waits_for_a_reader_that_pauses
                each_refusal_of_a_stream_has_its_error
                streams_end_with_their_node
                a_stream_ends_with_its_key
                [];
            shared_map:
                shared_keys_reach_all_and_outlive_their_writer
                slow_reader_of_shared_changes_ends_up_to_date
                saved_deletion_beats_a_saved_value
                shared_map_passes_an_inbox_that_nobody_reads
                full_inbox_with_a_reader_loses_no_message
                members_without_the_map_get_none_of_its_messages
                shared_map_refuses_with_a_reason
                [];
            key:
                a_cluster_with_a_key_forms
                strangers_stay_out
                bytes_without_the_key_are_refused
                traffic_is_encrypted
                the_key_changes_in_mid_traffic
                keys_in_memory_change_and_shut_a_member_out
                a_bad_key_file_is_refused_with_a_reason
                [];
            eviction:
                an_open_transfer_ends_with_its_key_or_authority
                [
                    an_open_transfer_ends_with_its_certificate
                ];
            datagrams:
                datagrams_carry_gossip
                a_node_without_datagrams_is_a_full_member
                replayed_datagrams_change_nothing
                datagram_flood_is_rate_limited
                [
                    tcp_and_udp_share_one_port
                    taken_udp_port_is_tolerated_unless_udp_is_required
                ];
            lifecycle:
                a_node_that_leaves_is_seen_as_left
                leaving_does_not_wait_for_a_round
                farewell_over_tls_takes_effect_immediately
                leaving_alone_tells_nobody
                a_shutdown_frees_the_port
                a_shutdown_finishes_open_exchanges
                a_shutdown_ends_with_the_deadlines_of_exchanges
                dropping_the_last_handle_stops_the_node
                leaving_has_a_deadline
                dropped_nodes_port_can_be_rebound_immediately
                [];
            names:
                member_cannot_take_another_members_name
                a_forgotten_name_is_free
                strict_node_names_must_match_tls_names
                a_renewed_certificate_keeps_the_name
                [];
            networks:
                memory_network_partitions_heals_and_crashes
                stranger_gets_no_way_into_a_network_with_certificates
                key_applies_on_a_network_with_certificates
                misconfigured_certificates_of_a_network_are_refused
                [
                    bound_sockets_carry_gossip
                    the_check_for_authors_of_runtimes_passes
                ];
            seeds:
                cluster_forms_from_one_shared_seed_name
                seed_name_resolving_only_to_self_is_kept
                a_name_is_not_resolved_at_each_dial
                a_name_that_fails_is_resolved_again_at_once
                resolved_addresses_survive_a_resolver_failure
                a_timeout_names_the_lookup_that_caused_it
                seeds_can_be_replaced_at_run_time
                seed_port_defaults_to_the_nodes_own_port
                srv_records_lead_to_the_cluster
                an_srv_seed_proves_its_domain
                three_nodes_form_over_ipv6
                [
                    dial_allowlist_applies_to_resolved_names
                    dials_rotate_through_a_seed_names_addresses
                    a_name_is_resolved_again_after_its_interval
                ];
            tls:
                a_cluster_with_certificates_on_both_sides_forms
                a_cluster_with_certificates_on_one_side_forms
                certificates_change_in_mid_traffic
                reloading_a_bad_tls_file_changes_nothing
                bad_tls_settings_are_refused_with_a_reason
                [];
            kept:
                connections_are_reused_until_certificates_are_reloaded
                connections_that_are_cut_or_forgotten_are_replaced
                [
                    a_member_whose_certificate_expires_is_out
                ];
            tls_refused:
                a_peer_without_a_certificate_is_refused
                a_peer_of_another_authority_is_refused
                a_peer_whose_certificate_has_expired_is_refused
                a_member_that_speaks_as_another_is_refused
                a_member_in_the_place_of_another_is_refused
                a_server_that_speaks_as_another_is_refused
                a_plain_text_peer_is_refused
                a_tls_peer_at_a_plain_node_is_refused
                refused_peer_receives_a_tls_alert
                [
                    silence_instead_of_tls_is_timed_out
                ];
            recording:
                recorded_run_replays_identically
                a_recording_is_on_disk_while_the_node_runs
                change_of_encryption_reaches_the_core
                full_recording_is_rotated
                the_recording_of_an_earlier_run_is_kept
                names_of_peers_are_recorded_and_keys_are_not
                a_recording_that_fails_leaves_the_node_running
                a_recording_that_can_not_be_begun_is_refused
                [];
            hooks:
                [
                    hooks_are_called_in_order_to_the_end
                    a_slow_hook_holds_up_nobody
                ];
            joining:
                a_running_node_joins_others
                failed_join_reports_the_reason
                node_rejoins_through_remembered_members
                damaged_members_file_does_not_prevent_startup
                [];
            waiting:
                wait_returns_once_its_condition_holds
                timed_out_wait_reports_the_observed_state
                watches_follow_members_and_keys
                [];
            writing:
                printable_types_can_be_written_as_values
                keys_written_together_arrive_together
                write_after_shutdown_is_refused
                [
                    conditional_write_fails_after_a_concurrent_change
                ];
        }
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! make_tests {
    (all $runtime:ident $block_on:ident $($module:ident: $($any:ident)* [$($system:ident)*];)+) => {
        $crate::make_tests! { in_real_time $runtime $block_on $($module: $($any)* $($system)*;)+ }
    };
    (simulated $runtime:ident $block_on:ident $($module:ident: $($any:ident)* [$($system:ident)*];)+) => {
        $crate::make_tests! { in_virtual_time $runtime $block_on $($module: $($any)*;)+ }
    };
    ($mode:ident $runtime:ident $block_on:ident $($module:ident: $($scenario:ident)*;)+) => {
        $(mod $module {
            $(#[test]
            fn $scenario() {
                $crate::mode::$mode(|| super::$block_on($crate::$module::$scenario::<super::$runtime>()));
            })*
        })+
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! flat_tests {
    ($mode:ident $runtime:ident $block_on:ident $($module:ident::$scenario:ident)+) => {
        $(#[test]
        fn $scenario() {
            $crate::mode::$mode(|| $block_on($crate::$module::$scenario::<$runtime>()));
        })+
    };
}
