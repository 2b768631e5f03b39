#include "gateway/amqp10/terminus.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/filter.hpp"
#include "gateway/amqp10/subscription.hpp"
#include "mailbox/routing/queue_arguments.hpp"

namespace posthorn::amqp10 {

namespace {

using planning_error = std::optional<terminus_error>;

constexpr std::string_view volatile_queue_capability = "rabbitmq:volatile-queue";
constexpr std::size_t applied_filter_size_max = std::size_t{16} << 10;

// Properties of an attach, and the consumer arguments that they become.
constexpr std::pair<std::string_view, std::string_view> consumer_properties[] = {
    {"priority", "x-priority"},
    {"rabbitmq:priority", "x-priority"},
    {"rabbitmq:consumer-timeout", "x-consumer-timeout"},
};

node_type node_type_of(const symbol_list& capabilities) noexcept {
  if (has_symbol(capabilities, "temporary-topic")) return node_type::temporary_topic;
  if (has_symbol(capabilities, "temporary-queue")) return node_type::temporary_queue;
  return has_symbol(capabilities, "topic") ? node_type::topic : node_type::queue;
}

void plan_dynamic_node(node_type type, const value& properties, const terminus_context& context,
                       terminus_plan& plan) {
  auto& end = plan.end;
  auto& queue = plan.queue.emplace();
  queue.name = end.queue = "amq.gen-" + std::string{context.unique};
  queue.exclusive = queue.server_named = true;
  const bool is_topic = type == node_type::topic || type == node_type::temporary_topic;
  end.address = is_topic ? std::string{temporary_topic_prefix} + end.queue : queue_address(end.queue);
  // With any other policy, the exclusive queue ends with its connection.
  const auto policy = properties.find("lifetime-policy");
  if (!policy.is_described() || policy.described_as() == descriptor::delete_on_close)
    end.lifetime = terminus::deleted_at::detach;
}

template <class Wanted>
planning_error plan_node(const Wanted& wanted, const terminus_context& context, terminus_plan& plan) {
  auto& end = plan.end;
  const auto type = node_type_of(wanted.capabilities);
  end.address = wanted.address.value_or("");
  if (wanted.dynamic) {
    if (!end.address.empty())
      return terminus_error{condition::invalid_field, "a dynamic terminus cannot have an address"};
    plan_dynamic_node(type, wanted.dynamic_node_properties, context, plan);
  }
  if (end.address.empty() || end.address == management_address) {
    end.what = end.address.empty() ? terminus::kind::anonymous : terminus::kind::management;
    return std::nullopt;
  }
  auto parsed = parse_address(end.address, type);
  if (!parsed) return terminus_error{condition::invalid_field, parsed.error().text};
  end.node = std::move(*parsed);
  if (end.node.is_queue()) end.queue = end.node.key;
  if (end.node.what == node_address::kind::queue) plan.queue = implicit_queue(end.queue);
  return std::nullopt;
}

planning_error plan_consumer(const attach_frame& attach, field_table arguments, terminus& end) {
  for (const auto& [property, argument] : consumer_properties) {
    const auto given = attach.properties.find(property);
    if (given.is_null()) continue;
    const auto number = given.as_integer();
    if (!number)
      return terminus_error{condition::invalid_field,
                            "the link property " + quoted_name(property) + " must be an integer"};
    arguments.set(argument, field_value::of_long(*number));
  }
  if (end.browses) arguments.add("x-browse", field_value::of_bool(true));
  end.consumer_arguments = argument_bytes(arguments);
  return std::nullopt;
}

planning_error plan_null_source(const attach_frame& attach, const terminus_context& context, terminus& end) {
  auto found = recover_subscription(attach, context);
  if (!found)
    return terminus_error{condition::not_found,
                          "the link has no source address, and there is no durable subscription " +
                              quoted_excerpt(attach.name)};
  end = std::move(*found);
  const auto filters = apply_filters(value::of(end.filter), {false, context.publisher});
  end.is_no_local = filters && filters->no_local;
  return plan_consumer(attach, {}, end);
}

planning_error plan_reading(const attach_frame& attach, const terminus_context& context,
                            terminus_plan& plan) {
  const auto& source = *attach.source;
  auto& end = plan.end;
  const auto* queue = context.now.find_queue(end.queue);
  end.is_stream = queue != nullptr && declares_stream((*queue)->arguments);
  auto filters = apply_filters(source.filter, {end.is_stream, context.publisher});
  if (!filters) return terminus_error{condition::invalid_field, filters.error().text};
  if (filters->echo.size() > applied_filter_size_max)
    return terminus_error{condition::invalid_field, "the filters may have at most 16 KiB"};
  end.filter = std::move(filters->echo);
  end.is_no_local = filters->no_local;
  field_table routed;
  if (!filters->selector.empty())
    (end.node.is_queue() ? filters->arguments : routed)
        .set(selector_argument, field_value::of_string(filters->selector));
  if (end.node.is_queue()) {
    // Qpid JMS also sets `copy` for topics, so it does not ask to browse the queue of "topic::queue".
    end.browses =
        source.distribution_mode == "copy" && !end.is_stream && !has_symbol(source.capabilities, "topic");
    if (!end.node.topic.empty())
      plan.binding = subscription_binding(end.queue, std::string{topic_exchange}, end.node.topic);
  } else if (source.dynamic) {
    plan.binding = subscription_binding(end.queue, end.node.exchange, end.node.key, routed);
  } else {
    plan_subscription(attach, context, std::move(routed), plan);
  }
  return plan_consumer(attach, std::move(filters->arguments), end);
}

planning_error plan_source(const attach_frame& attach, const terminus_context& context, terminus_plan& plan) {
  auto& end = plan.end;
  if (!attach.source) return plan_null_source(attach, context, end);
  if (attach.source->dynamic && has_symbol(attach.source->capabilities, volatile_queue_capability)) {
    if (attach.snd_settle_mode == sender_settle_mode::unsettled)
      return terminus_error{condition::invalid_field,
                            "a volatile queue needs the sender settle mode 'settled'"};
    end.what = terminus::kind::direct_reply;
    return std::nullopt;
  }
  if (auto failed = plan_node(*attach.source, context, plan)) return failed;
  if (end.what == terminus::kind::management) return std::nullopt;
  if (end.what == terminus::kind::anonymous) return plan_null_source(attach, context, end);
  if (end.node.what == node_address::kind::exchange)
    return terminus_error{condition::invalid_field,
                          "invalid source " + quoted_excerpt(end.address) +
                              ": receive from /queues/QUEUE, or subscribe to /exchange/EXCHANGE/KEY"};
  return plan_reading(attach, context, plan);
}

bool has_capability(const terminus& end, std::string_view name) noexcept {
  if (end.what == terminus::kind::direct_reply) return name == volatile_queue_capability;
  if (end.what != terminus::kind::node) return false;
  if (name == "queue" || name == "temporary-queue") return end.node.is_queue();
  if (name == "topic") return !end.node.is_queue() || !end.node.topic.empty();
  if (name == "temporary-topic") return end.node.what == node_address::kind::temporary_topic;
  return (name == "shared" && end.is_shared) || (name == "global" && end.is_global);
}

value delete_on_close_properties() {
  static const auto encoded = [] {
    std::string out;
    writer{out}.map([](writer& w) {
      w.symbol("lifetime-policy").composite(descriptor::delete_on_close, [](writer&) {});
    });
    return out;
  }();
  return value::of(encoded);
}

template <class Echoed>
void echo_node(const terminus& end, Echoed& out) {
  if (!end.address.empty()) out.address = end.address;
  std::erase_if(out.capabilities, [&end](std::string_view name) { return !has_capability(end, name); });
  // No link is resumed, so only a durable subscription outlives its link.
  const bool is_durable = end.lifetime == terminus::deleted_at::close;
  out.durable = is_durable ? 1 : 0;
  out.expiry_policy = is_durable ? "never" : "link-detach";
  out.timeout = 0;
  const bool ends_with_link =
      end.lifetime == terminus::deleted_at::detach || end.what == terminus::kind::direct_reply;
  out.dynamic_node_properties = out.dynamic && ends_with_link ? delete_on_close_properties() : value{};
  if (out.dynamic && !ends_with_link) out.expiry_policy = "connection-close";
}

std::string_view condition_of_refusal(const refusal& why) noexcept {
  switch (why.why) {
    case refusal::kind::not_found: return condition::not_found;
    case refusal::kind::access_refused: return condition::unauthorized_access;
    case refusal::kind::resource_locked: return condition::resource_locked;
    case refusal::kind::precondition_failed: return condition::precondition_failed;
    case refusal::kind::command_invalid: return condition::invalid_field;
    case refusal::kind::not_allowed: return condition::not_allowed;
    case refusal::kind::not_implemented: return condition::not_implemented;
    case refusal::kind::resource_error: return condition::resource_limit_exceeded;
    case refusal::kind::internal_error: break;
  }
  return condition::internal_error;
}

}  // namespace

terminus_error terminus_error_of(const refusal& why) {
  return {condition_of_refusal(why), utf8_text(why.text)};
}

void terminus::echo(attach_frame& reply) const {
  if (client_role == link_role::sender) {
    if (!reply.target) reply.target.emplace();
    return echo_node(*this, *reply.target);
  }
  if (!reply.source) reply.source.emplace();
  auto& source = *reply.source;
  if (is_recovered) source.capabilities = {"topic", "shared", "global"};
  echo_node(*this, source);
  source.filter = value::of(filter);
  source.distribution_mode = browses || is_stream || !node.is_queue() ? "copy" : "move";
}

std::variant<terminus_plan, terminus_error> plan_terminus(const attach_frame& attach,
                                                          const terminus_context& context) {
  terminus_plan plan;
  plan.end.client_role = attach.role;
  auto failed = attach.role == link_role::receiver
                    ? plan_source(attach, context, plan)
                    : plan_node(attach.target.value_or(target_terminus{}), context, plan);
  if (failed) return std::move(*failed);
  return plan;
}

declare_queue implicit_queue(std::string name) {
  declare_queue out;
  out.name = std::move(name);
  out.durable = true;
  return out;
}

std::string argument_bytes(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(sizeof(std::uint32_t));
}

}  // namespace posthorn::amqp10
