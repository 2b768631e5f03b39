// CreateTopics, DeleteTopics and CreatePartitions.
#include "gateway/kafka/admin_changes.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "mailbox/kafka/topic_failure.hpp"

namespace posthorn::kafka {

namespace {

failure no_manual_assignment() {
  return {error_code::invalid_replica_assignment,
          "the cluster places the replicas: give only the number of partitions"};
}

topic_change topic_creation(call& c, const create_topics_request_topic& asked) {
  if (const auto wrong = check_topic_name(asked.name)) return topic_failure(*wrong);
  if (!c.may(permission::configure, asked.name)) return topic_not_permitted("configure");
  if (!asked.assignments.empty()) return no_manual_assignment();
  config_changes config;
  for (const auto& one : asked.configs) {
    if (auto wrong = add_config_change(config, one.name, one.value)) return std::move(*wrong);
  }
  return c.shared().defaults.create(asked.name, asked.partition_count, asked.replication_factor, config);
}

// The request is the source, because a topic that was only validated is not in the snapshot.
void describe_created_topic(call& c, const create_topics_request_topic& asked,
                            create_topics_response_topic& out) {
  const auto& defaults = c.shared().defaults;
  topic_definition topic{.partition_count = defaults.partition_count};
  for (const auto& [name, value] : defaults.config) set_config(topic, name, value);
  if (asked.partition_count != -1) topic.partition_count = asked.partition_count;
  if (asked.replication_factor != -1) topic.replication_factor = asked.replication_factor;
  for (const auto& one : asked.configs) {
    if (one.value) set_config(topic, one.name, *one.value);
  }
  if (const auto* made = find_topic(c.snapshot(), asked.name)) out.id = made->topic->id;
  out.partition_count = topic.partition_count;
  out.replication_factor = static_cast<std::int16_t>(topic.replication_factor);
  for (const auto& rule : config_rules()) {
    auto [value, source] = config_in_force(topic, rule);
    out.configs.push_back({.name = std::string{rule.name}, .value = std::move(value), .source = source});
  }
}

// Completes the entry with the topic's name or id, if the user may know them.
topic_change topic_deletion(call& c, delete_topics_request_topic& asked) {
  if (asked.name.has_value() == (asked.id != topic_id{}))
    return failure{error_code::invalid_request, "give either the name or the id of a topic"};
  if (!asked.name) {
    const auto* found = find_topic(c.snapshot(), asked.id);
    if (found == nullptr) return topic_not_found(c, error_code::unknown_topic_id);
    if (!c.may_describe(found->definition.name)) return topic_not_permitted("configure");
    asked.name = found->definition.name;
  }
  if (auto wrong = check_configurable(c, *asked.name)) return std::move(*wrong);
  const auto& topic = *find_topic(c.snapshot(), *asked.name);
  asked.id = topic.topic->id;
  return delete_topic(topic);
}

topic_change topic_growth(call& c, const create_partitions_request_topic& asked) {
  if (auto wrong = check_configurable(c, asked.name)) return std::move(*wrong);
  if (asked.assignments && !asked.assignments->empty()) return no_manual_assignment();
  return grow_topic(*find_topic(c.snapshot(), asked.name), asked.count);
}

}  // namespace

void handle(call& c, create_topics_request& request) {
  std::vector<topic_change> changes;
  for (const auto& asked : request.topics) changes.push_back(topic_creation(c, asked));
  const auto respond = [&c, &request](std::vector<failure>& outcomes) {
    create_topics_response response;
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
      auto& entry = response.topics.emplace_back();
      entry.name = request.topics[i].name;
      set_admin_outcome(entry, std::move(outcomes[i]));
      if (entry.error == error_code::none) describe_created_topic(c, request.topics[i], entry);
    }
    c.respond(std::move(response));
  };
  apply_topic_changes(c, std::move(changes), {request.timeout_ms, request.validate_only}, respond);
}

void handle(call& c, delete_topics_request& request) {
  for (auto& name : request.names) request.topics.push_back({.name = std::move(name)});
  std::vector<topic_change> changes;
  for (auto& asked : request.topics) changes.push_back(topic_deletion(c, asked));
  const auto respond = [&c, &request](std::vector<failure>& outcomes) {
    delete_topics_response response;
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
      response.topics.push_back({.name = request.topics[i].name, .id = request.topics[i].id});
      set_admin_outcome(response.topics.back(), std::move(outcomes[i]));
    }
    c.respond(std::move(response));
  };
  apply_topic_changes(c, std::move(changes), {request.timeout_ms}, respond);
}

void handle(call& c, create_partitions_request& request) {
  std::vector<topic_change> changes;
  for (const auto& asked : request.topics) changes.push_back(topic_growth(c, asked));
  const auto respond = [&c, &request](std::vector<failure>& outcomes) {
    create_partitions_response response;
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
      response.topics.push_back({.name = request.topics[i].name});
      set_admin_outcome(response.topics.back(), std::move(outcomes[i]));
    }
    c.respond(std::move(response));
  };
  apply_topic_changes(c, std::move(changes), {request.timeout_ms, request.validate_only}, respond);
}

}  // namespace posthorn::kafka
