#include "gateway/stomp/subscription_plan.hpp"

#include "base/letter_case.hpp"
#include "gateway/core/activemq_names.hpp"
#include "gateway/core/name_digest.hpp"
#include "gateway/stomp/message.hpp"
#include "mailbox/message/selector.hpp"

#include <algorithm>

namespace posthorn::stomp {

namespace {

constexpr std::string_view number_arguments[] = {"x-expires",
                                                 "x-message-ttl",
                                                 "x-max-length",
                                                 "x-max-length-bytes",
                                                 "x-max-priority",
                                                 "x-delivery-limit",
                                                 "x-quorum-initial-group-size",
                                                 "x-initial-cluster-size",
                                                 "x-stream-max-segment-size-bytes",
                                                 "x-stream-filter-size-bytes",
                                                 "x-delayed-retry-min",
                                                 "x-delayed-retry-max"};
constexpr std::string_view string_arguments[] = {"x-queue-type",
                                                 "x-dead-letter-exchange",
                                                 "x-dead-letter-routing-key",
                                                 "x-dead-letter-strategy",
                                                 "x-overflow",
                                                 "x-max-age",
                                                 "x-queue-leader-locator",
                                                 "x-delayed-retry-type",
                                                 "x-dispatch",
                                                 "x-hash-header"};

std::string encoded_arguments(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(4);
}

result<void> copy_number(const header_list& headers, std::string_view name, field_table& to,
                         std::string_view as) {
  const auto text = headers.find(name);
  if (!text) return {};
  const auto value = to_number<std::int64_t>(*text);
  if (!value) return invalid_header(name, *text, "an integer");
  to.set(as, field_value::of_long(*value));
  return {};
}

std::optional<std::string_view> subscription_name(const header_list& headers) noexcept {
  const auto name = headers.find("activemq.subscriptionName");
  return name ? name : headers.find("durable-subscription-name");
}

field_value stream_offset(std::string_view text) {
  auto rest = text;
  const auto unit = take_item(rest, '=');
  if (const auto offset = to_number<std::int64_t>(unit == "offset" ? rest : text))
    return field_value::of_long(*offset);
  if (const auto time = to_number<std::uint64_t>(rest); time && unit == "timestamp")
    return field_value::of_timestamp(*time);
  return field_value::of_string(text);
}

result<field_table> consumer_arguments_in(const header_list& headers) {
  field_table out;
  for (const std::string_view name : {"activemq.priority", "x-priority", "x-weight", "x-consumer-timeout"}) {
    const auto copied = copy_number(headers, name, out, name == "activemq.priority" ? "x-priority" : name);
    if (!copied) return copied.error();
  }
  if (const auto offset = headers.find("x-stream-offset")) out.add("x-stream-offset", stream_offset(*offset));
  if (auto list = headers.find("x-stream-filter")) {
    field_array values;
    while (!list->empty()) values.push_back(field_value::of_string(take_item(*list, ',')));
    out.add("x-stream-filter", field_value::of_array(std::move(values)));
  }
  if (headers.flag("x-stream-match-unfiltered"))
    out.add("x-stream-match-unfiltered", field_value::of_bool(true));
  if (headers.flag("browser")) out.add("x-browse", field_value::of_bool(true));
  return out;
}

result<void> plan_acknowledgements(const header_list& headers, subscription_plan& plan) {
  const auto mode = headers.find("ack").value_or("auto");
  if (mode == "client") {
    plan.ack = ack_mode::cumulative;
  } else if (mode == "client-individual") {
    plan.ack = ack_mode::individual;
  } else if (mode != "auto") {
    return invalid_header("ack", mode, "auto, client or client-individual");
  }
  for (const std::string_view name : {"activemq.prefetchSize", "prefetch-count"}) {
    const auto text = headers.find(name);
    if (!text) continue;
    const auto count = to_number<std::uint32_t>(*text);
    if (!count) return invalid_header(name, *text, "a number of messages");
    plan.prefetch = static_cast<std::uint16_t>(std::min<std::uint32_t>(*count, UINT16_MAX));
  }
  return {};
}

// Returns an empty string if every message is selected. `excluded` is the publisher whose messages are not.
result<std::string> selector_of(const header_list& headers, std::string_view excluded) {
  std::string text{http::trimmed(headers.find("selector").value_or(""))};
  auto parsed = message_selector::parse(text);
  if (parsed && !excluded.empty()) {
    const auto name = '"' + std::string{publisher_header} + '"';
    const auto is_other = name + " IS NULL OR " + name + " <> '" + std::string{excluded} + '\'';
    text = text.empty() ? is_other : '(' + text + ") AND (" + is_other + ')';
    parsed = message_selector::parse(text);
  }
  if (!parsed) return parsed.error();
  return text;
}

bind topic_binding(const std::string& queue, std::string exchange, std::string key, const settings& config) {
  if (config.dialect == dialect_kind::activemq) key = gateway::activemq_binding_key(std::move(key));
  return {{}, destination_kind::queue, std::move(exchange), queue, std::move(key), {}};
}

void plan_queue(const header_list& headers, const destination& from, const settings& config,
                subscription_plan& plan) {
  if (from.what != destination::kind::queue) return;
  plan.creates_queue = true;
  // An exclusive consumer takes an existing queue as it is.
  plan.checks_queue = !plan.queue.arguments.empty() && !headers.flag("activemq.exclusive");
  if (const auto topic = gateway::virtual_topic_of(from.key);
      topic && config.dialect == dialect_kind::activemq)
    plan.binding = topic_binding(from.key, config.default_topic_exchange, *topic, config);
}

result<void> plan_topic(const header_list& headers, const destination& from, const settings& config,
                        const subscriber& who, subscription_plan& plan) {
  if (plan.browses) return refused("only a queue can be browsed");
  auto& queue = plan.queue;
  const bool is_named = headers.find("x-queue-name").has_value();
  queue.durable = is_durable(headers);
  queue.auto_delete = headers.flag("auto-delete", !subscription_name(headers));
  queue.exclusive = headers.flag("exclusive", !queue.durable && !is_named);
  queue.name = who.unique_name;
  if (queue.durable || is_named) {
    auto name = durable_queue_name(headers, who.client_id);
    if (!name) return name.error();
    queue.name = std::move(*name);
  }
  plan.creates_queue = plan.checks_queue = true;
  plan.replaces_bindings = queue.durable && !is_named;
  plan.binding = topic_binding(queue.name, from.exchange, from.key, config);
  return {};
}

}  // namespace

std::string digest_of(std::string_view text) { return gateway::name_digest(text); }

bool is_durable(const header_list& headers) noexcept {
  return headers.flag("durable") || headers.flag("persistent") || subscription_name(headers);
}

result<std::string> durable_queue_name(const header_list& headers, std::string_view client_id) {
  if (const auto name = headers.find("x-queue-name")) {
    if (name->empty() || name->size() > envelope::name_size_max ||
        name->find_first_of("\r\n") != std::string_view::npos)
      return invalid_header("x-queue-name", *name, "1 to 255 bytes without line ends");
    return std::string{*name};
  }
  std::string key;
  if (const auto name = subscription_name(headers)) {
    if (client_id.empty())
      return refused("a named durable subscription needs the header 'client-id' in CONNECT");
    key = 'n' + std::string{client_id} + '\0' + std::string{*name};
  } else {
    const auto id = headers.find("id"), source = headers.find("destination");
    if (!id || !source) return refused("a durable subscription needs the headers 'id' and 'destination'");
    key = 'd' + std::string{*source} + '\0' + std::string{*id};
  }
  return std::string{subscription_queue_prefix} + digest_of(key);
}

result<declare_queue> queue_declaration(const header_list& headers, std::string name) {
  field_table arguments;
  for (const auto argument : number_arguments) {
    if (auto copied = copy_number(headers, argument, arguments, argument); !copied) return copied.error();
  }
  for (const auto argument : string_arguments) {
    if (const auto value = headers.find(argument)) arguments.set(argument, field_value::of_string(*value));
  }
  if (headers.flag("x-single-active-consumer") || headers.flag("activemq.exclusive"))
    arguments.add("x-single-active-consumer", field_value::of_bool(true));
  declare_queue out;
  out.name = std::move(name);
  out.durable = headers.flag("durable", true);
  out.auto_delete = headers.flag("auto-delete");
  out.exclusive = headers.flag("exclusive");
  out.arguments = encoded_arguments(arguments);
  return out;
}

result<subscription_plan> plan_subscription(const header_list& headers, const destination& from,
                                            const settings& config, const subscriber& who) {
  subscription_plan plan;
  plan.browses = headers.flag("browser");
  plan.is_exclusive = headers.flag("activemq.exclusive");
  plan.is_no_local = !from.is_queue() && headers.flag("activemq.noLocal");
  if (auto planned = plan_acknowledgements(headers, plan); !planned) return planned.error();
  auto queue = queue_declaration(headers, from.key);
  if (!queue) return queue.error();
  plan.queue = std::move(*queue);
  auto arguments = consumer_arguments_in(headers);
  if (!arguments) return arguments.error();
  const auto selector = selector_of(headers, plan.is_no_local ? who.publisher : "");
  if (!selector) return selector.error();
  field_table binding_arguments;
  if (!selector->empty())
    (from.is_queue() ? *arguments : binding_arguments)
        .set(selector_argument, field_value::of_string(*selector));
  plan.consumer_arguments = encoded_arguments(*arguments);
  if (from.is_queue()) {
    plan_queue(headers, from, config, plan);
    return plan;
  }
  if (auto planned = plan_topic(headers, from, config, who, plan); !planned) return planned.error();
  plan.binding->arguments = encoded_arguments(binding_arguments);
  return plan;
}

}  // namespace posthorn::stomp
