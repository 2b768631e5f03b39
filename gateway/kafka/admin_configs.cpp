// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.
#include "gateway/kafka/admin_changes.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/settings.hpp"

#include <algorithm>
#include <charconv>
#include <set>
#include <type_traits>

namespace posthorn::kafka {

namespace {

constexpr std::int8_t topic_resource = 2, broker_resource = 4, logger_resource = 8;
enum class config_operation : std::int8_t { set = 0, remove = 1, append = 2, subtract = 3 };

// A broker reports the defaults of these topic settings under other names.
constexpr std::pair<const char*, const char*> broker_config_names[] = {
    {"compression.type", "compression.type"},
    {"log.cleaner.delete.retention.ms", "delete.retention.ms"},
    {"log.cleanup.policy", "cleanup.policy"},
    {"log.message.timestamp.type", "message.timestamp.type"},
    {"log.retention.bytes", "retention.bytes"},
    {"log.retention.ms", "retention.ms"},
    {"log.roll.ms", "segment.ms"},
    {"log.segment.bytes", "segment.bytes"},
    {"message.max.bytes", "max.message.bytes"},
    {"min.insync.replicas", "min.insync.replicas"},
};

using described_configs = std::vector<describe_configs_response_config>;

describe_configs_response_config described_config(std::string_view name, config_type type,
                                                  std::string_view value, std::int8_t source) {
  return {.name = std::string{name},
          .value = std::string{value},
          .is_default = source == default_config_source,
          .source = source,
          .type = static_cast<std::int8_t>(type)};
}

failure describe_topic_configs(call& c, const std::string& name, described_configs& out) {
  if (!c.may_describe(name)) return topic_not_permitted("configure, write or read");
  const auto* topic = find_topic(c.snapshot(), name);
  if (topic == nullptr) return topic_not_found(c);
  for (const auto& rule : config_rules()) {
    const auto [value, source] = config_in_force(*topic->topic, rule);
    out.push_back(described_config(rule.name, rule.type, value, source));
  }
  return {error_code::none};
}

// An empty name asks for the cluster's dynamic defaults, of which there are none.
failure describe_broker_configs(call& c, const std::string& name, described_configs& out) {
  if (name.empty()) return {error_code::none};
  std::uint64_t id = 0;
  std::from_chars(name.data(), name.data() + name.size(), id);
  if (id > node_number_max || std::to_string(id) != name)
    return {error_code::invalid_request, "the name of a broker is its id"};
  const topic_definition usual;
  const auto& defaults = c.shared().defaults;
  out = {described_config("auto.create.topics.enable", config_type::boolean,
                          c.config().auto_create ? "true" : "false", broker_config_source),
         described_config("broker.id", config_type::int32, name, broker_config_source),
         described_config("default.replication.factor", config_type::int32,
                          std::to_string(usual.replication_factor), default_config_source),
         described_config("delete.topic.enable", config_type::boolean, "true", default_config_source),
         described_config("group.max.session.timeout.ms", config_type::int32,
                          std::to_string(c.config().max_session_timeout.count()), broker_config_source),
         described_config("group.min.session.timeout.ms", config_type::int32,
                          std::to_string(c.config().min_session_timeout.count()), broker_config_source),
         described_config("num.partitions", config_type::int32, std::to_string(defaults.partition_count),
                          defaults.partition_count == usual.partition_count ? default_config_source
                                                                            : broker_config_source),
         described_config("socket.request.max.bytes", config_type::int32,
                          std::to_string(c.config().max_request_size), broker_config_source),
         described_config("transaction.max.timeout.ms", config_type::int32,
                          std::to_string(std::min<std::int64_t>(
                              c.shared().node.transaction_times.kafka_timeout_max.count(), INT32_MAX)),
                          broker_config_source)};
  for (const auto& [of_broker, of_topic] : broker_config_names) {
    const auto& rule = *find_config_rule(of_topic);
    const auto chosen = defaults.config.find(of_topic);
    out.push_back(chosen != defaults.config.end()
                      ? described_config(of_broker, rule.type, chosen->second, broker_config_source)
                      : described_config(of_broker, rule.type, rule.default_value, default_config_source));
  }
  for (auto& one : out) one.read_only = true;
  return {error_code::none};
}

failure describe_resource_configs(call& c, const describe_configs_request_resource& asked,
                                  described_configs& out) {
  switch (asked.type) {
    case topic_resource: return describe_topic_configs(c, asked.name, out);
    case broker_resource: return describe_broker_configs(c, asked.name, out);
    case logger_resource: return {error_code::none};
    default: return {error_code::invalid_request, "only topics and brokers have settings"};
  }
}

std::string changed_config_list(std::string_view list, std::string_view elements, bool appends) {
  auto all = config_elements(list);
  for (const auto element : config_elements(elements)) {
    if (!appends) std::erase(all, element);
    if (appends && std::find(all.begin(), all.end(), element) == all.end()) all.push_back(element);
  }
  std::string out;
  for (const auto element : all) out.append(out.empty() ? "" : ",").append(element);
  return out;
}

std::optional<failure> add_requested_config(config_changes& to, const topic_definition&,
                                            const alter_configs_request_config& asked) {
  return add_config_change(to, asked.name, asked.value);
}

std::optional<failure> add_requested_config(config_changes& to, const topic_definition& topic,
                                            const incremental_alter_configs_request_config& asked) {
  const auto operation = static_cast<config_operation>(asked.operation);
  if (operation < config_operation::set || operation > config_operation::subtract)
    return failure{error_code::invalid_request, "unknown operation " + std::to_string(asked.operation)};
  if (operation == config_operation::remove) return add_config_change(to, asked.name, std::nullopt);
  if (!asked.value)
    return failure{error_code::invalid_request, "only the deletion of a setting needs no value"};
  if (auto wrong = add_config_change(to, asked.name, asked.value)) return wrong;
  if (operation == config_operation::set) return std::nullopt;
  const auto& rule = *find_config_rule(asked.name);
  if (rule.type != config_type::list)
    return failure{error_code::invalid_config, asked.name + " is not a list"};
  to[asked.name] = changed_config_list(config_in_force(topic, rule).first, *asked.value,
                                       operation == config_operation::append);
  return std::nullopt;
}

template <class Resource>
topic_change topic_reconfiguration(call& c, const Resource& asked) {
  if (asked.type != topic_resource)
    return failure{error_code::invalid_request,
                   "only the settings of topics can be changed: those of brokers are read-only"};
  if (auto wrong = check_configurable(c, asked.name)) return std::move(*wrong);
  const auto& topic = *find_topic(c.snapshot(), asked.name);
  config_changes config;
  for (const auto& one : asked.configs) {
    if (auto wrong = add_requested_config(config, *topic.topic, one)) return std::move(*wrong);
  }
  constexpr bool resets_others = std::is_same_v<Resource, alter_configs_request_resource>;
  return configure_topic(topic, c.shared().defaults.applied_to(std::move(config), resets_others),
                         resets_others);
}

template <class Response, class Request>
void reconfigure_topics(call& c, const Request& request) {
  std::vector<topic_change> changes;
  for (const auto& asked : request.resources) changes.push_back(topic_reconfiguration(c, asked));
  const auto respond = [&c, &request](std::vector<failure>& outcomes) {
    Response response;
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
      response.resources.push_back({.type = request.resources[i].type, .name = request.resources[i].name});
      set_admin_outcome(response.resources.back(), std::move(outcomes[i]));
    }
    c.respond(std::move(response));
  };
  apply_topic_changes(c, std::move(changes), {.validate_only = request.validate_only}, respond);
}

}  // namespace

void handle(call& c, describe_configs_request& request) {
  describe_configs_response response;
  std::set<std::pair<std::int8_t, std::string_view>> seen;
  for (const auto& asked : request.resources) {
    response.resources.push_back({.type = asked.type, .name = asked.name});
    auto& entry = response.resources.back();
    if (!seen.emplace(asked.type, asked.name).second) {
      set_admin_outcome(entry,
                        {error_code::invalid_request, "the request names this resource more than once"});
      continue;
    }
    set_admin_outcome(entry, describe_resource_configs(c, asked, entry.configs));
    if (asked.keys && !asked.keys->empty()) {
      std::erase_if(entry.configs, [&keys = *asked.keys](const describe_configs_response_config& one) {
        return std::find(keys.begin(), keys.end(), one.name) == keys.end();
      });
    }
    if (!request.include_synonyms) continue;
    for (auto& one : entry.configs) one.synonyms.push_back({one.name, one.value, one.source});
  }
  c.respond(std::move(response));
}

void handle(call& c, alter_configs_request& request) {
  reconfigure_topics<alter_configs_response>(c, request);
}

void handle(call& c, incremental_alter_configs_request& request) {
  reconfigure_topics<incremental_alter_configs_response>(c, request);
}

}  // namespace posthorn::kafka
