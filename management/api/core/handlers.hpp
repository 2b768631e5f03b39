// The functions that answer the calls of the management API, by the files in which they stand. management/api/routes.cpp says which
// path, method and user each of them is for.
//
// Threads   they never wait. Those without a responder are done when they return; the others answer on any thread.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

// health.cpp
response show_health(const call& asked);
response show_metrics(const call& asked);
void show_metrics_of_queues(const call& asked, const responder& answer);
void show_detailed_metrics(const call& asked, const responder& answer);
response list_problems(const call& asked);
response show_health_history(const call& asked);
response check_alarms(const call& asked);
response check_local_alarms(const call& asked);
response check_service(const call& asked);
response check_vhosts(const call& asked);
response show_version(const call& asked);
response check_port(const call& asked);
response check_protocols(const call& asked);
response check_certificate(const call& asked);

// logins.cpp
void log_in_by_form(const call& asked, const responder& answer);
response log_out(const call& asked);
response hash_password(const call& asked);
response list_login_attempts(const call& asked);
response forget_login_attempts(const call& asked);

// replicas.cpp
response show_replicas(const call& asked);
void change_replicas(const call& asked, const responder& answer);

// maintenance.cpp
response show_drain(const call& asked);
response drain_node(const call& asked);
response resume_node(const call& asked);
void rebalance_queues(const call& asked, const responder& answer);
response check_in_service(const call& asked);
response check_ready(const call& asked);

// groups.cpp
void transfer_lead(const call& asked, const responder& answer);

// backups.cpp
void hold_for_backup(const call& asked, const responder& answer);
void snapshot_for_backup(const call& asked, const responder& answer);
void release_for_backup(const call& asked, const responder& answer);
void read_for_backup(const call& asked, const responder& answer);
void close_backup(const call& asked, const responder& answer);

// cluster_checks.cpp
response check_quorum(const call& asked);
response check_cluster_size(const call& asked);
response check_leaders(const call& asked);

// members.cpp
response show_cluster(const call& asked);
response list_recoveries(const call& asked);
void recover_queue(const call& asked, const responder& answer);
void show_held_messages(const call& asked, const responder& answer);
void bring_messages_in(const call& asked, const responder& answer);
void forget_node(const call& asked, const responder& answer);

// standby.cpp
void promote_node(const call& asked, const responder& answer);
response check_serves_clients(const call& asked);

// overview.cpp
response show_memory(const call& asked);
response show_memory_in_percent(const call& asked);
response forget_samples(const call& asked);
void show_overview(const call& asked, const responder& answer);
response list_nodes(const call& asked);
response show_node(const call& asked);
response show_cluster_name(const call& asked);
response list_nothing(const call& asked);
response enable_feature(const call& asked);
response show_settings(const call& asked);
response show_node_settings(const call& asked);
response show_node_metrics(const call& asked);

// queues.cpp
response list_queues(const call& asked);
void show_queue(const call& asked, const responder& answer);
response refuse_action(const call& asked);
void set_queue(const call& asked, const responder& answer);
void erase_queue(const call& asked, const responder& answer);
void empty_queue(const call& asked, const responder& answer);

// exchanges.cpp
response list_exchanges(const call& asked);
response show_exchange(const call& asked);
void set_exchange(const call& asked, const responder& answer);
void erase_exchange(const call& asked, const responder& answer);

// parameters.cpp
response list_parameters(const call& asked);
response show_parameter(const call& asked);
void set_parameter(const call& asked, const responder& answer);
void delete_parameter(const call& asked, const responder& answer);
response list_global_parameters(const call& asked);
response show_global_parameter(const call& asked);
void set_global_parameter(const call& asked, const responder& answer);
void delete_global_parameter(const call& asked, const responder& answer);
void join_cluster(const call& asked, const responder& answer);
void leave_cluster(const call& asked, const responder& answer);
response show_app(const call& asked);
void stop_app(const call& asked, const responder& answer);
response start_app(const call& asked);
response reset_app(const call& asked);
void set_cluster_name(const call& asked, const responder& answer);
void activate_copy(const call& asked, const responder& answer);

// clients.cpp
void list_connections(const call& asked, const responder& answer);
void show_connection(const call& asked, const responder& answer);
void list_sessions(const call& asked, const responder& answer);
void close_connection_named(const call& asked, const responder& answer);
response close_connections_of_user(const call& asked);
response close_connections_to_vhost(const call& asked);
void list_connections_of_user(const call& asked, const responder& answer);
void list_channels(const call& asked, const responder& answer);
void show_channel(const call& asked, const responder& answer);
void list_consumers(const call& asked, const responder& answer);
void list_queues_of_user(const call& asked, const responder& answer);
// Answers with what is shown of a queue, and those who consume from it.
void add_consumers(const call& asked, boost::json::object to, const responder& answer);

// bindings.cpp
boost::json::object binding_as_json(const binding_definition& binding, const std::string& vhost);
response list_bindings(const call& asked);
response list_bindings_of_queue(const call& asked);
response list_bindings_from_exchange(const call& asked);
response list_bindings_to_exchange(const call& asked);
response list_bindings_between(const call& asked);
response show_binding(const call& asked);
void add_binding(const call& asked, const responder& answer);
void erase_binding(const call& asked, const responder& answer);

// actors.cpp
response list_actors(const call& asked);
response show_actor(const call& asked);
response list_actor_events(const call& asked);
response list_events(const call& asked);
response kill_actor(const call& asked);
response restart_actor(const call& asked);

// publish_get.cpp
void publish_message(const call& asked, const responder& answer);
void fetch_messages(const call& asked, const responder& answer);

// moves.cpp
void send_back(const call& asked, const responder& answer);
void move_messages(const call& asked, const responder& answer);
void park_messages(const call& asked, const responder& answer);
void empty_into_bin(const call& asked, const responder& answer);
void delete_into_bin(const call& asked, const responder& answer);
response list_moves(const call& asked);
response show_move(const call& asked);
response pause_move(const call& asked);
response resume_move(const call& asked);
response stop_move(const call& asked);
response list_bin(const call& asked);
void undo_from_bin(const call& asked, const responder& answer);
void erase_from_bin(const call& asked, const responder& answer);

// messages.cpp
void list_messages(const call& asked, const responder& answer);
void show_message(const call& asked, const responder& answer);
void save_message_body(const call& asked, const responder& answer);
void list_death_reasons(const call& asked, const responder& answer);
response list_actor_names(const call& asked);
response show_actor_state(const call& asked);

// keys.cpp
response list_keys(const call& asked);
void rotate_key(const call& asked, const responder& answer);
void rewrap_keys(const call& asked, const responder& answer);

// alarms.cpp
response list_alarms(const call& asked);
response raise_alarm(const call& asked);
response clear_alarm(const call& asked);

// delayed.cpp
void list_delayed(const call& asked, const responder& answer);
void cancel_delayed(const call& asked, const responder& answer);
response refuse_delayed(const call& asked);
response explain_delayed(const call& asked);

// sign_in.cpp
void sign_in(const call& asked, const responder& answer);
response show_sign_in(const call& asked);
void sign_out(const call& asked, const responder& answer);
void sign_out_everywhere(const call& asked, const responder& answer);

// live_server.cpp
response open_live(const call& asked);
void send_actor_changes(const call& asked, const responder& answer);

// users.cpp
response show_self(const call& asked);
response show_own_permissions(const call& asked);
response list_users(const call& asked);
response show_user(const call& asked);
response list_users_without_permissions(const call& asked);
void delete_users(const call& asked, const responder& answer);
void set_user(const call& asked, const responder& answer);
void delete_user(const call& asked, const responder& answer);

// permissions.cpp
response list_permissions(const call& asked);
response list_permissions_of_user(const call& asked);
response list_permissions_in_vhost(const call& asked);
response show_permissions(const call& asked);
void set_permissions(const call& asked, const responder& answer);
void delete_permissions(const call& asked, const responder& answer);
response list_topic_permissions(const call& asked);
void set_topic_permissions(const call& asked, const responder& answer);
void delete_topic_permissions(const call& asked, const responder& answer);
response refuse_topic_permissions(const call& asked);

// vhosts.cpp
response list_vhosts(const call& asked);
response show_vhost(const call& asked);
void set_vhost(const call& asked, const responder& answer);
void delete_vhost(const call& asked, const responder& answer);
void protect_vhost(const call& asked, const responder& answer);
response start_vhost(const call& asked);

// policies.cpp
response list_policies(const call& asked);
response list_operator_policies(const call& asked);
response show_policy(const call& asked);
response show_operator_policy(const call& asked);
void set_policy(const call& asked, const responder& answer);
void set_operator_policy(const call& asked, const responder& answer);
void delete_policy(const call& asked, const responder& answer);
void delete_operator_policy(const call& asked, const responder& answer);

// trace.cpp
response start_trace(const call& asked);
response show_trace(const call& asked);
response stop_trace(const call& asked);

// durable.cpp
response list_actor_kinds(const call& asked);
response list_durable_actors(const call& asked);
response show_actor_inside(const call& asked);
void send_to_actor(const call& asked, const responder& answer);
void ask_actor(const call& asked, const responder& answer);

// applications.cpp
void call_actor(const call& asked, const responder& answer);
void show_actor_reply(const call& asked, const responder& answer);
response show_openapi(const call& asked);

// run_controls.cpp
void start_workflow_run(const call& asked, const responder& answer);
void update_workflow_run(const call& asked, const responder& answer);
void reset_workflow_run(const call& asked, const responder& answer);
void export_workflow_run(const call& asked, const responder& answer);

// workflows.cpp
void list_workflow_runs(const call& asked, const responder& answer);
void show_workflow_run(const call& asked, const responder& answer);
void signal_workflow_run(const call& asked, const responder& answer);
void cancel_workflow_run(const call& asked, const responder& answer);
void skip_workflow_step(const call& asked, const responder& answer);
void terminate_workflow_run(const call& asked, const responder& answer);
void retry_workflow_run(const call& asked, const responder& answer);

// actor_lifecycle.cpp
void search_actors(const call& asked, const responder& answer);
void count_actors_to_forget(const call& asked, const responder& answer);
void forget_actors(const call& asked, const responder& answer);

// shards.cpp
response list_shards(const call& asked);
void reshard_actors(const call& asked, const responder& answer);

// streams.cpp
response list_streams(const call& asked);
void show_stream(const call& asked, const responder& answer);
void read_stream(const call& asked, const responder& answer);

// limits.cpp
response list_vhost_limits(const call& asked);
response list_user_limits(const call& asked);
void set_vhost_limit(const call& asked, const responder& answer);
void set_user_limit(const call& asked, const responder& answer);
void delete_vhost_limit(const call& asked, const responder& answer);
void delete_user_limit(const call& asked, const responder& answer);

// definitions.cpp
response export_definitions(const call& asked);
response plan_definitions(const call& asked);
response list_imports(const call& asked);
void load_definitions(const call& asked, const responder& answer);

// routes.cpp
response nothing_here(const call& asked);

}  // namespace posthorn::http
