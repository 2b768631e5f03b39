// Why a client's request is refused. A gateway turns it into its protocol's code. The texts are RabbitMQ's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn {

// Kafka has an error code for each of these reasons: mailbox/kafka/topic_failure.hpp.
enum class topic_error : std::uint8_t { none, name, exists, partition_count, replication_factor, setting };

struct refusal {
  enum class kind : std::uint8_t {
    not_found,
    access_refused,
    resource_locked,
    precondition_failed,
    command_invalid,
    not_allowed,
    not_implemented,
    resource_error,
    internal_error,
  };
  kind why = kind::internal_error;
  std::string text;
  topic_error topic = topic_error::none;
  bool is_queue_limit = false;  // The virtual host or the cluster has its maximum number of queues.
  bool is_unavailable = false;  // The queue exists, but its node is down. This is not sent between nodes.

  friend bool operator==(const refusal& a, const refusal& b) {
    return a.why == b.why && a.text == b.text && a.topic == b.topic;
  }
};

// A name as it stands in such a text: 'orders'.
[[nodiscard]] inline std::string quoted_name(std::string_view name) { return "'" + std::string{name} + "'"; }

}  // namespace posthorn
