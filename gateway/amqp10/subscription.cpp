#include "gateway/amqp10/subscription.hpp"

#include "base/url.hpp"
#include "broker/queues/clients/share_queues.hpp"
#include "gateway/core/activemq_names.hpp"
#include "gateway/core/name_digest.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

// The binding of a durable subscription stores the source, for a client that returns without one.
constexpr std::string_view stored_address = "x-amqp10-address", stored_filter = "x-amqp10-filter",
                           stored_sharing = "x-amqp10-shared";

// An auto-delete queue would stay for ever if its client failed before it began to consume.
constexpr std::int64_t unused_subscription_milliseconds = 60'000;

// The members of a shared subscription make their link names unique after a '|'.
std::string_view shared_name_of(std::string_view link) noexcept { return link.substr(0, link.find('|')); }

std::string subscription_queue(std::string_view prefix, bool is_global, std::string_view container,
                               std::string_view name) {
  auto out = std::string{prefix} + (is_global ? "" : percent_encode(container) + ':') + percent_encode(name);
  if (out.size() <= envelope::name_size_max) return out;
  const auto suffix = '=' + gateway::name_digest(out);
  return out.substr(0, envelope::name_size_max - suffix.size()) + suffix;
}

std::string stored_text(const std::string& arguments, std::string_view name) {
  const auto table = decode_arguments(arguments);
  const auto* found = table ? table->find(name) : nullptr;
  return found != nullptr ? std::string{as_string(*found).value_or("")} : std::string{};
}

// Any client can write such a binding, so the filter set is validated again.
void restore_source(const binding_definition& binding, terminus& end) {
  auto address = stored_text(binding.arguments, stored_address);
  if (address.empty()) return;
  end.address = std::move(address);
  end.is_shared = end.is_shared || stored_text(binding.arguments, stored_sharing) == "true";
  const auto filter = octets_of_base64(stored_text(binding.arguments, stored_filter)).value_or("");
  std::string_view rest = filter;
  if (const auto set = value::read(rest); set && set->type() == value_type::map) end.filter = set->encoded();
}

}  // namespace

bind subscription_binding(std::string queue, std::string exchange, std::string topic,
                          const field_table& arguments) {
  if (exchange == topic_exchange) topic = gateway::activemq_binding_key(std::move(topic));
  return {{},
          destination_kind::queue,
          std::move(exchange),
          std::move(queue),
          std::move(topic),
          argument_bytes(arguments)};
}

bool is_subscribed(const topology& now, const bind& wanted) {
  const auto selector = stored_text(wanted.arguments, selector_argument);
  const auto present = now.bindings_to(wanted.kind, wanted.destination);
  return std::any_of(present.begin(), present.end(), [&](const binding_ptr& one) {
    return one->source == wanted.source && one->routing_key == wanted.routing_key &&
           stored_text(one->arguments, selector_argument) == selector;
  });
}

void plan_subscription(const attach_frame& attach, const terminus_context& context, field_table arguments,
                       terminus_plan& plan) {
  const auto& source = *attach.source;
  auto& end = plan.end;
  end.is_shared = has_symbol(source.capabilities, "shared");
  end.is_global = end.is_shared && has_symbol(source.capabilities, "global");
  const auto name = end.is_shared ? shared_name_of(attach.name) : attach.name;

  auto& queue = plan.queue.emplace();
  queue.durable = source.durable != 0 && end.node.what != node_address::kind::temporary_topic;
  queue.auto_delete = !queue.durable;
  if (queue.durable) {
    queue.name = subscription_queue(durable_subscription_prefix, end.is_global, context.container_id, name);
    end.lifetime = terminus::deleted_at::close;
    end.is_exclusive = !end.is_shared;
    arguments.set(stored_address, field_value::of_string(end.address));
    if (!end.filter.empty()) arguments.set(stored_filter, field_value::of_string(base64_of(end.filter)));
    if (end.is_shared) arguments.set(stored_sharing, field_value::of_string("true"));
  } else if (end.is_shared) {
    queue.name = subscription_queue(shared_subscription_prefix, end.is_global, context.container_id, name);
    queue.arguments = argument_bytes({{"x-expires", field_value::of_long(unused_subscription_milliseconds)}});
  } else {
    queue.name = "amqp10-temporary-" + std::string{context.unique};
    queue.exclusive = true;
    end.lifetime = terminus::deleted_at::detach;
  }
  end.queue = queue.name;
  plan.is_named_subscription = !queue.exclusive;
  plan.binding = subscription_binding(queue.name, end.node.exchange, end.node.key, arguments);
}

std::optional<terminus> recover_subscription(const attach_frame& attach, const terminus_context& context) {
  const auto shared_name = shared_name_of(attach.name);
  const auto find = [&context](bool is_global, std::string_view name) {
    return context.now.find_queue(
        subscription_queue(durable_subscription_prefix, is_global, context.container_id, name));
  };
  terminus end;
  end.is_global = has_symbol(attach.desired_capabilities, "global");
  const auto* queue = end.is_global ? nullptr : find(false, attach.name);
  const bool must_be_shared = queue == nullptr;
  if (must_be_shared) {
    end.is_global = end.is_global || attach.name.substr(shared_name.size()).starts_with("|global");
    queue = find(end.is_global, shared_name);
  }
  if (queue == nullptr) return std::nullopt;
  end.client_role = link_role::receiver;
  end.queue = (*queue)->name;
  end.address = queue_address(end.queue);
  end.node = {node_address::kind::topic, std::string{topic_exchange}};
  end.lifetime = terminus::deleted_at::close;
  end.is_recovered = true;
  end.is_shared = end.is_global;
  for (const auto& binding : context.now.bindings_to(destination_kind::queue, end.queue))
    restore_source(*binding, end);
  if (must_be_shared && !end.is_shared) return std::nullopt;
  end.is_exclusive = !end.is_shared;
  return end;
}

}  // namespace posthorn::amqp10
