// Translates the rejection of a topic command (mailbox/routing/topics.hpp) into Kafka's error codes.
#pragma once

#include "mailbox/kafka/error_code.hpp"
#include "mailbox/message/refusal.hpp"

namespace posthorn::kafka {

[[nodiscard]] inline failure topic_failure(const refusal& no) {
  switch (no.topic) {
    case topic_error::name: return {error_code::invalid_topic, no.text};
    case topic_error::exists: return {error_code::topic_already_exists, no.text};
    case topic_error::partition_count: return {error_code::invalid_partitions, no.text};
    case topic_error::replication_factor: return {error_code::invalid_replication_factor, no.text};
    case topic_error::setting: return {error_code::invalid_config, no.text};
    case topic_error::none: break;
  }
  switch (no.why) {
    case refusal::kind::not_found: return {error_code::unknown_topic_or_partition, no.text};
    case refusal::kind::access_refused: return {error_code::topic_authorization_failed, no.text};
    case refusal::kind::resource_error: return {error_code::request_timed_out, no.text};
    default: return {error_code::policy_violation, no.text};  // A limit.
  }
}

}  // namespace posthorn::kafka
