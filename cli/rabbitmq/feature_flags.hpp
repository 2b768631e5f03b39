// The feature flags of the RabbitMQ version that Posthorn is compatible with. Scripts check them before they
// drain a node or declare a stream. Nothing here depends on a flag, so all of them count as enabled.
//
// Threads   a pure function.
#pragma once

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

namespace posthorn {

[[nodiscard]] inline boost::json::array compat_feature_flags() {
  boost::json::array out;
  for (const char* name : {"classic_mirrored_queue_version",
                           "classic_queue_type_delivery_support",
                           "detailed_queues_endpoint",
                           "direct_exchange_routing_v2",
                           "drop_unroutable_metric",
                           "empty_basic_get_metric",
                           "feature_flags_v2",
                           "implicit_default_bindings",
                           "khepri_db",
                           "listener_records_in_ets",
                           "maintenance_mode_status",
                           "message_containers",
                           "message_containers_deaths_v2",
                           "quorum_queue",
                           "quorum_queue_non_voters",
                           "rabbit_exchange_type_local_random",
                           "rabbitmq_4.0.0",
                           "rabbitmq_4.1.0",
                           "rabbitmq_4.2.0",
                           "rabbitmq_4.3.0",
                           "restart_streams",
                           "stream_filtering",
                           "stream_queue",
                           "stream_sac_coordinator_unblock_group",
                           "stream_single_active_consumer",
                           "stream_update_config_command",
                           "tie_binding_to_dest_with_keep_while_cond",
                           "topic_binding_projection_v4",
                           "topic_binding_projection_v5",
                           "track_qq_members_uids",
                           "tracking_records_in_ets",
                           "user_limits",
                           "virtual_host_metadata"}) {
    out.push_back(boost::json::object{{"name", name},
                                      {"state", "enabled"},
                                      {"stability", "required"},
                                      {"provided_by", "rabbit"},
                                      {"desc", ""},
                                      {"doc_url", ""},
                                      {"callbacks", boost::json::array{}},
                                      {"require_level", "hard"},
                                      {"experiment_level", "supported"}});
  }
  return out;
}

}  // namespace posthorn
