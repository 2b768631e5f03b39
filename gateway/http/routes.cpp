#include "gateway/http/routes.hpp"

#include "gateway/http/handlers.hpp"

namespace posthorn::http {
namespace {

using enum who_may;

// Paths and JSON are those of RabbitMQ's management API; /api/actors, /api/alarms, /api/delayed,
// /api/problems and /healthz are Posthorn's own.
// A GET of the same path shows what a PUT made. A PUT is answered when the change is durable and holds: 201, or 204 when there
// was one before. Errors: 400 wrong, and why; 401 not allowed; 404 there is none; 503 not just now.
//
// All lines with the same pattern have the same users, for a wrong method is told to those only who may use a right one.
// clang-format off
constexpr route table[] = {
  // `who may` is explained in gateway/http/route.hpp
  // method, pattern                               who may               handler
  {"GET",    "/healthz",                           anybody,              show_health},
  {"GET",    "/metrics",                           anybody,              show_metrics},
  // These have names of queues, which are not for everybody.
  {"GET",    "/metrics/per-object",                operators,            show_metrics_of_queues},
  {"GET",    "/metrics/detailed",                  operators,            show_detailed_metrics},
  {"GET",    "/api/overview",                      any_tag_openly,       show_overview},
  {"GET",    "/api/nodes",                         operators,            list_nodes},
  {"GET",    "/api/nodes/{node}",                  operators,            show_node},
  {"GET",    "/api/nodes/{node}/memory",           operators,            show_memory},
  {"GET",    "/api/nodes/{node}/memory/relative",  operators,            show_memory_in_percent},
  {"DELETE", "/api/reset",                         administrators,       forget_samples},
  {"DELETE", "/api/reset/{node}",                  administrators,       forget_samples},
  {"POST",   "/api/login",                         anybody,              log_in_by_form},
  {"DELETE", "/api/login",                         anybody,              log_out},
  {"GET",    "/api/auth/hash_password/{password}", administrators,       hash_password},
  {"GET",    "/api/auth/attempts/{node}",          operators,            list_login_attempts},
  {"DELETE", "/api/auth/attempts/{node}",          operators,            forget_login_attempts},
  {"GET",    "/api/auth/attempts/{node}/source",   operators,            list_login_attempts},
  {"GET",    "/api/cluster-name",                  any_tag_reads,        show_cluster_name},
  {"PUT",    "/api/cluster-name",                  any_tag_reads,        set_cluster_name},
  {"GET",    "/api/extensions",                    any_tag,              list_nothing},
  {"GET",    "/api/feature-flags",                 any_tag,              list_nothing},
  {"PUT",    "/api/feature-flags/{flag}/enable",   administrators,       enable_feature},
  {"GET",    "/api/config/effective",              administrators,       show_settings},
  {"GET",    "/api/deprecated-features",           any_tag,              list_nothing},
  {"GET",    "/api/deprecated-features/used",      any_tag,              list_nothing},
  {"GET",    "/api/problems",                      operators,            list_problems},
  {"GET",    "/api/events",                        operators,            list_events},
  {"GET",    "/api/health/history",                operators,            show_health_history},
  {"GET",    "/api/health/checks/alarms",          any_tag,              check_alarms},
  {"GET",    "/api/health/checks/local-alarms",    any_tag,              check_local_alarms},
  {"GET",    "/api/health/checks/is-in-service",   anybody,              check_service},
  {"GET",    "/api/health/checks/ready-to-serve-clients", anybody,       check_service},
  {"GET",    "/api/health/checks/virtual-hosts",   any_tag,              check_vhosts},
  {"GET",    "/api/health/checks/node-is-quorum-critical", any_tag,      check_quorum},
  {"GET",    "/api/health/checks/metadata-store/initialized", any_tag,   check_service},
  {"GET",    "/api/health/checks/metadata-store/initialized/with-data", any_tag, check_service},
  {"GET",    "/api/health/checks/below-node-connection-limit", anybody,  check_service},
  {"GET",    "/api/health/checks/reached-target-cluster-size", anybody,  check_service},
  {"GET",    "/api/health/checks/quorum-queues-without-elected-leaders/**", any_tag, check_service},
  {"GET",    "/api/health/checks/port-listener/{port}", any_tag,         check_port},
  {"GET",    "/api/health/checks/protocol-listener/{protocols}", any_tag, check_protocols},
  {"GET",    "/api/health/checks/certificate-expiration/{within}/{unit}", any_tag, check_certificate},
  {"GET",    "/api/healthchecks/node/{node}",      any_tag,              check_service},
  {"GET",    "/api/healthchecks/node",             any_tag,              check_service},
  {"GET",    "/api/aliveness-test/{vhost}",        in_vhost,             check_service},
  {"GET",    "/api/version",                       anybody,              show_version},

  {"GET",    "/api/queues",                        any_tag,              list_queues},
  {"GET",    "/api/queues/detailed",               any_tag,              list_queues},
  {"GET",    "/api/queues/{vhost}",                in_vhost,             list_queues},
  {"GET",    "/api/queues/{vhost}/{queue}",        in_vhost,             show_queue},
  {"PUT",    "/api/queues/{vhost}/{queue}",        in_vhost,             set_queue},
  {"DELETE", "/api/queues/{vhost}/{queue}",        in_vhost,             erase_queue},
  {"DELETE", "/api/queues/{vhost}/{queue}/contents", in_vhost,           empty_queue},
  {"POST",   "/api/queues/{vhost}/{queue}/actions", administrators,      refuse_action},
  {"GET",    "/api/queues/{vhost}/{queue}/bindings", in_vhost,           list_bindings_of_queue},
  {"POST",   "/api/queues/{vhost}/{queue}/get",    in_vhost,             fetch_messages},
  {"GET",    "/api/queues/{vhost}/{queue}/messages",  any_tag,           list_messages},
  {"GET",    "/api/queues/{vhost}/{queue}/reasons", any_tag,             list_death_reasons},
  {"GET",    "/api/messages/{vhost}/{queue}/{place}", any_tag,           show_message},
  {"GET",    "/api/messages/{vhost}/{queue}/{place}/body", any_tag,      save_message_body},

  {"POST",   "/api/queues/{vhost}/{queue}/send-back", any_tag,           send_back,          body_rule::large},
  {"POST",   "/api/queues/{vhost}/{queue}/move",   any_tag,              move_messages,      body_rule::large},
  {"POST",   "/api/queues/{vhost}/{queue}/park",   any_tag,              park_messages},
  {"POST",   "/api/queues/{vhost}/{queue}/empty",  any_tag,              empty_into_bin},
  {"POST",   "/api/queues/{vhost}/{queue}/delete", any_tag,              delete_into_bin},
  {"GET",    "/api/moves",                         any_tag,              list_moves},
  {"GET",    "/api/moves/{id}",                    any_tag,              show_move},
  {"POST",   "/api/moves/{id}/pause",              any_tag,              pause_move,         body_rule::none},
  {"POST",   "/api/moves/{id}/resume",             any_tag,              resume_move,        body_rule::none},
  {"POST",   "/api/moves/{id}/stop",               any_tag,              stop_move,          body_rule::none},
  {"GET",    "/api/bin",                           any_tag,              list_bin},
  {"DELETE", "/api/bin",                           any_tag,              erase_from_bin,     body_rule::none},
  {"DELETE", "/api/bin/{id}",                      any_tag,              erase_from_bin,     body_rule::none},
  {"POST",   "/api/bin/{id}/undo",                 any_tag,              undo_from_bin},

  {"GET",    "/api/queues/quorum/{vhost}/{queue}/status", in_vhost,      show_replicas},
  {"POST",   "/api/queues/quorum/{vhost}/{queue}/replicas/add", administrators, change_replicas},
  {"DELETE", "/api/queues/quorum/{vhost}/{queue}/replicas/delete", administrators, change_replicas},
  {"POST",   "/api/queues/quorum/replicas/on/{node}/grow", administrators, change_replicas},
  {"DELETE", "/api/queues/quorum/replicas/on/{node}/shrink", administrators, change_replicas},
  {"POST",   "/api/rebalance/queues",              administrators,       rebalance_queues},

  {"GET",    "/api/streams",                       any_tag,              list_streams},
  {"GET",    "/api/streams/{vhost}",               in_vhost,             list_streams},
  {"GET",    "/api/streams/{vhost}/{stream}",      in_vhost,             show_stream},
  {"GET",    "/api/streams/{vhost}/{stream}/messages", in_vhost,             read_stream},

  {"GET",    "/api/trace",                         administrators,       show_trace},
  {"POST",   "/api/trace",                         administrators,       start_trace},
  {"DELETE", "/api/trace",                         administrators,       stop_trace},

  {"GET",    "/api/exchanges",                     any_tag,              list_exchanges},
  {"GET",    "/api/exchanges/{vhost}",             in_vhost,             list_exchanges},
  {"GET",    "/api/exchanges/{vhost}/{exchange}",  in_vhost,             show_exchange},
  {"PUT",    "/api/exchanges/{vhost}/{exchange}",  in_vhost,             set_exchange},
  {"DELETE", "/api/exchanges/{vhost}/{exchange}",  in_vhost,             erase_exchange},
  {"POST",   "/api/exchanges/{vhost}/{exchange}/publish", in_vhost,      publish_message,    body_rule::large},
  {"GET",    "/api/exchanges/{vhost}/{exchange}/bindings/source", in_vhost, list_bindings_from_exchange},
  {"GET",    "/api/exchanges/{vhost}/{exchange}/bindings/destination", in_vhost, list_bindings_to_exchange},

  {"GET",    "/api/bindings",                      any_tag,              list_bindings},
  {"GET",    "/api/bindings/{vhost}",              in_vhost,             list_bindings},
  {"GET",    "/api/bindings/{vhost}/e/{source}/{kind}/{destination}", in_vhost, list_bindings_between},
  {"POST",   "/api/bindings/{vhost}/e/{source}/{kind}/{destination}", in_vhost, add_binding},
  {"GET",    "/api/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}", in_vhost, show_binding},
  {"DELETE", "/api/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}", in_vhost, erase_binding},

  {"GET",    "/api/actors",                        operators,            list_actors},
  {"GET",    "/api/actors/show",                   operators,            show_actor},
  {"GET",    "/api/actors/events",                 operators,            list_actor_events},
  {"GET",    "/api/actors/names",                  known_operators,      list_actor_names},
  {"GET",    "/api/actors/state",                  any_tag,              show_actor_state},
  {"GET",    "/api/actors/kinds",                  known_operators,      list_actor_kinds},
  {"GET",    "/api/actors/durable",                known_operators,      list_durable_actors},
  {"GET",    "/api/actors/inside",                 any_tag,              show_actor_inside},
  {"POST",   "/api/actors/send",                   any_tag,              send_to_actor},
  {"POST",   "/api/actors/ask",                    any_tag,              ask_actor},
  {"POST",   "/api/actors/kill",                   operators,            kill_actor,         body_rule::none},
  {"POST",   "/api/actors/restart",                operators,            restart_actor,      body_rule::none},

  {"GET",    "/api/alarms",                        operators,            list_alarms},
  {"POST",   "/api/alarms/{alarm+}/raise",         operators,            raise_alarm,        body_rule::none},
  {"POST",   "/api/alarms/{alarm+}/clear",         operators,            clear_alarm,        body_rule::none},

  {"GET",    "/api/delayed/{vhost}/{exchange}",      known_operators,    list_delayed},
  {"DELETE", "/api/delayed/{vhost}/{exchange}",      known_operators,    cancel_delayed},
  {"GET",    "/api/delayed/{vhost}/{exchange}/{id}", known_operators,    refuse_delayed},
  {"DELETE", "/api/delayed/{vhost}/{exchange}/{id}", known_operators,    cancel_delayed},
  {"*",      "/api/delayed",                         known_operators,    explain_delayed},
  {"*",      "/api/delayed/{vhost}",                 known_operators,    explain_delayed},
  {"*",      "/api/delayed/{vhost}/{exchange}/{id}/**", known_operators, explain_delayed},

  {"POST",   "/api/session",                       anybody,              sign_in},
  {"GET",    "/api/session",                       anybody,              show_sign_in},
  {"DELETE", "/api/session",                       anybody,              sign_out},
  {"DELETE", "/api/users/{user}/sessions",         oneself,              sign_out_everywhere},
  {"GET",    "/live",                              any_tag,              open_live},

  {"GET",    "/api/whoami",                        any_tag,              show_self},
  {"GET",    "/api/whoami/**",                     any_tag,              show_self},

  {"GET",    "/api/users",                         administrators,       list_users},
  {"GET",    "/api/users/without-permissions",     administrators,       list_users_without_permissions},
  {"POST",   "/api/users/bulk-delete",             administrators,       delete_users},
  {"GET",    "/api/users/{user}",                  administrators,       show_user},
  {"PUT",    "/api/users/{user}",                  administrators,       set_user},
  {"DELETE", "/api/users/{user}",                  administrators,       delete_user},
  {"GET",    "/api/users/{user}/queues",           oneself,              list_queues_of_user},
  {"GET",    "/api/users/{user}/permissions",      oneself,              list_permissions_of_user},
  {"GET",    "/api/users/{user}/topic-permissions", oneself,             list_topic_permissions},

  {"GET",    "/api/vhosts",                        any_tag,              list_vhosts},
  {"GET",    "/api/vhosts/{vhost}",                any_tag_reads,        show_vhost},
  {"PUT",    "/api/vhosts/{vhost}",                any_tag_reads,        set_vhost},
  {"DELETE", "/api/vhosts/{vhost}",                any_tag_reads,        delete_vhost},
  {"POST",   "/api/vhosts/{vhost}/deletion/protection", administrators,  protect_vhost},
  {"DELETE", "/api/vhosts/{vhost}/deletion/protection", administrators,  protect_vhost},
  {"POST",   "/api/vhosts/{vhost}/start/{node}",   administrators,       start_vhost},
  {"GET",    "/api/vhosts/{vhost}/permissions",    administrators,       list_permissions_in_vhost},
  {"GET",    "/api/vhosts/{vhost}/topic-permissions", administrators,    list_topic_permissions},

  {"GET",    "/api/permissions",                   administrators,       list_permissions},
  {"GET",    "/api/permissions/{vhost}/{user}",    administrators,       show_permissions},
  {"PUT",    "/api/permissions/{vhost}/{user}",    administrators,       set_permissions},
  {"DELETE", "/api/permissions/{vhost}/{user}",    administrators,       delete_permissions},

  {"GET",    "/api/topic-permissions",                administrators,    list_topic_permissions},
  {"GET",    "/api/topic-permissions/{vhost}/{user}", administrators,    list_topic_permissions},
  {"PUT",    "/api/topic-permissions/{vhost}/{user}", administrators,    set_topic_permissions},
  {"DELETE", "/api/topic-permissions/{vhost}/{user}", administrators,    delete_topic_permissions},
  {"*",      "/api/topic-permissions/{vhost}/{user}", administrators,    refuse_topic_permissions},
  {"DELETE", "/api/topic-permissions/{vhost}/{user}/{exchange}", administrators, delete_topic_permissions},

  {"GET",    "/api/policies",                      any_tag,              list_policies},
  {"GET",    "/api/policies/{vhost}",              in_vhost,              list_policies},
  {"GET",    "/api/policies/{vhost}/{policy}",     policymakers,         show_policy},
  {"PUT",    "/api/policies/{vhost}/{policy}",     policymakers,         set_policy},
  {"DELETE", "/api/policies/{vhost}/{policy}",     policymakers,         delete_policy},

  {"GET",    "/api/operator-policies",                  any_tag,         list_operator_policies},
  {"GET",    "/api/operator-policies/{vhost}",          in_vhost,         list_operator_policies},
  {"GET",    "/api/operator-policies/{vhost}/{policy}", any_tag_reads,   show_operator_policy},
  {"PUT",    "/api/operator-policies/{vhost}/{policy}", any_tag_reads,   set_operator_policy},
  {"DELETE", "/api/operator-policies/{vhost}/{policy}", any_tag_reads,   delete_operator_policy},

  {"GET",    "/api/parameters",                    policymakers_alone,            list_parameters},
  {"GET",    "/api/parameters/{component}",        policymakers_alone,            list_parameters},
  {"GET",    "/api/parameters/{component}/{vhost}", policymakers,        list_parameters},
  {"GET",    "/api/parameters/{component}/{vhost}/{name}", policymakers, show_parameter},
  {"PUT",    "/api/parameters/{component}/{vhost}/{name}", policymakers, refuse_parameter},
  {"DELETE", "/api/parameters/{component}/{vhost}/{name}", policymakers, delete_parameter},
  {"GET",    "/api/global-parameters",             policymakers_alone,        list_global_parameters},
  {"GET",    "/api/global-parameters/{name}",      policymakers_alone,        show_global_parameter},
  {"PUT",    "/api/global-parameters/{name}",      policymakers_alone,        set_global_parameter},
  {"DELETE", "/api/global-parameters/{name}",      policymakers_alone,        delete_global_parameter},

  {"GET",    "/api/vhost-limits",                  any_tag,              list_vhost_limits},
  {"*",      "/api/vhost-limits",                  any_tag,              nothing_here},
  {"GET",    "/api/vhost-limits/{vhost}",          in_vhost,             list_vhost_limits},
  {"*",      "/api/vhost-limits/{vhost}",          in_vhost,             nothing_here},
  {"PUT",    "/api/vhost-limits/{vhost}/{limit}",  administrators,       set_vhost_limit},
  {"DELETE", "/api/vhost-limits/{vhost}/{limit}",  administrators,       delete_vhost_limit},

  {"GET",    "/api/user-limits",                   administrators,       list_user_limits},
  {"*",      "/api/user-limits",                   administrators,       nothing_here},
  {"GET",    "/api/user-limits/{user}",            oneself,              list_user_limits},
  {"*",      "/api/user-limits/{user}",            oneself,              nothing_here},
  {"PUT",    "/api/user-limits/{user}/{limit}",    administrators,       set_user_limit},
  {"DELETE", "/api/user-limits/{user}/{limit}",    administrators,       delete_user_limit},

  {"GET",    "/api/imports",                       administrators,       list_imports},
  {"GET",    "/api/all-configuration",             administrators,       export_definitions},
  {"POST",   "/api/all-configuration",             administrators,       load_definitions,   body_rule::file},
  {"GET",    "/api/definitions",                   administrators,       export_definitions},
  {"POST",   "/api/definitions",                   administrators,       load_definitions,   body_rule::file},
  {"GET",    "/api/definitions/{vhost}",           vhost_administrators, export_definitions},
  {"POST",   "/api/definitions/{vhost}",           vhost_administrators, load_definitions,   body_rule::file},

  {"GET",    "/api/connections",                   any_tag,              list_connections},
  {"GET",    "/api/connections/{connection}",      any_tag,              show_connection},
  {"DELETE", "/api/connections/{connection}",      any_tag,              close_connection_named},
  {"GET",    "/api/connections/{connection}/channels", any_tag,          list_channels},
  {"GET",    "/api/connections/{connection}/sessions", any_tag,          refuse_sessions},
  {"GET",    "/api/connections/username/{user}",   oneself,              list_connections_of_user},
  {"DELETE", "/api/connections/username/{user}",   oneself,              close_connections_of_user},
  {"DELETE", "/api/connections/vhost/{vhost}",     administrators,       close_connections_to_vhost},
  {"GET",    "/api/vhosts/{vhost}/connections",    in_vhost,             list_connections},
  {"GET",    "/api/channels",                      any_tag,              list_channels},
  {"GET",    "/api/channels/{channel}",            any_tag,              show_channel},
  {"GET",    "/api/vhosts/{vhost}/channels",       in_vhost,             list_channels},
  {"GET",    "/api/consumers",                     any_tag,              list_consumers},
  {"GET",    "/api/consumers/{vhost}",             in_vhost,             list_consumers},
};
// clang-format on

}  // namespace

response nothing_here(const call&) { return error_response(404, "nothing is here"); }

std::span<const route> all_routes() noexcept { return table; }

}  // namespace posthorn::http
