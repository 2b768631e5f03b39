#include "gateway/amqp10/terminus_resolver.hpp"

#include "gateway/amqp10/subscription.hpp"
#include "gateway/core/name_digest.hpp"
#include "gateway/core/names.hpp"

namespace posthorn::amqp10 {

namespace {

// Older JMS clients write a list of words, such as "temporary,topic", instead of a number.
node_type annotated_node_type(const value& annotations) noexcept {
  if (const auto code = annotations.find("x-opt-jms-dest").as_unsigned())
    return *code <= static_cast<std::uint64_t>(node_type::temporary_topic) ? static_cast<node_type>(*code)
                                                                           : node_type::queue;
  const auto words = annotations.find("x-opt-to-type").as_text().value_or("");
  return words.find("topic") != std::string_view::npos ? node_type::topic : node_type::queue;
}

}  // namespace

void terminus_resolver::resolve(const attach_frame& attach, attach_handler then) {
  const auto publisher = gateway::name_digest(broker_.client_id());
  auto planned =
      plan_terminus(attach, {broker_.snapshot(), broker_.client_id(), publisher, gateway::generated("")});
  const auto one = std::make_shared<attempt>(attempt{{}, std::move(then)});
  if (auto* failed = std::get_if<terminus_error>(&planned)) return finish(one, std::move(*failed));
  one->plan = std::move(std::get<terminus_plan>(planned));
  const auto& end = one->plan.end;
  if (end.what != terminus::kind::node) return finish(one);

  // The checks come first, so that a refused link changes nothing. JMS creates a temporary destination with a
  // sender that never sends, so a dynamic target needs no write permission yet.
  std::optional<refusal> why;
  if (attach.role == link_role::receiver) {
    why = check_source(one->plan);
  } else if (!attach.target->dynamic) {
    why = check_target(end.node);
  }
  if (why) return finish(one, terminus_error_of(*why));
  if (end.is_no_local) publisher_ = publisher;
  replace_subscription(one);
}

bool terminus_resolver::has_queue(const std::string& name) {
  const auto* queue = broker_.snapshot().find_queue(name);
  if (queue != nullptr) return !(*queue)->is_hidden();
  return std::holds_alternative<queue_ptr>(broker_.find_queue(name));
}

refusal terminus_resolver::missing(std::string_view what, std::string_view name) const {
  return {refusal::kind::not_found, "no " + std::string{what} + ' ' + quoted_name(name) + " in vhost " +
                                        quoted_name(broker_.vhost()->name())};
}

std::optional<refusal> terminus_resolver::check_target(const node_address& to) {
  gateway::session_channel unopened;
  if (auto why = broker_.check_exchange(unopened, to.exchange)) return why;
  if (broker_.snapshot().find_exchange(to.exchange)->definition.type == exchange_type::topic)
    return broker_.permissions()->publish_topic(to.exchange, to.key);
  if (to.what == node_address::kind::temporary_topic && !has_queue(to.key))
    return missing("temporary topic", to.key);
  if (to.what == node_address::kind::existing_queue && !has_queue(to.key) &&
      !client_.server().replies->find(to.key))
    return missing("queue", to.key);
  return std::nullopt;
}

std::optional<refusal> terminus_resolver::check_source(const terminus_plan& plan) {
  const auto& end = plan.end;
  const auto& now = broker_.snapshot();
  const auto& may = broker_.permissions();
  if (auto why = may->read_queue(end.queue)) return why;
  const auto found = broker_.find_queue(end.queue);
  if (const auto* why = std::get_if<refusal>(&found)) {
    if (why->why != refusal::kind::not_found || !plan.queue) return *why;
  } else if (std::get<queue_ptr>(found)->of_actor) {
    return refusal{refusal::kind::not_allowed,
                   "durable actor " + quoted_name(end.queue) + " can only be a target"};
  }
  if (end.node.what == node_address::kind::temporary_topic && end.node.key != end.queue) {
    if (!has_queue(end.node.key)) return missing("temporary topic", end.node.key);
    if (std::holds_alternative<refusal>(broker_.find_queue(end.node.key)))
      return refusal{refusal::kind::resource_locked,
                     "temporary topic " + quoted_name(end.node.key) + " belongs to another connection"};
  }
  const auto& binding = plan.binding;
  if (!binding || (end.node.is_queue() && is_subscribed(now, *binding))) return std::nullopt;
  if (auto why = may.bind(now, resource_kind::queue, end.queue, binding->source, binding->routing_key))
    return why;
  if (now.find_exchange(binding->source) == nullptr) return missing("exchange", binding->source);
  return std::nullopt;
}

void terminus_resolver::replace_subscription(const attempt_ptr& one) {
  const auto& plan = one->plan;
  const auto& now = broker_.snapshot();
  // A queue without a binding was declared by an operator, or by an attach that has not finished.
  if (!plan.is_named_subscription || is_subscribed(now, *plan.binding) ||
      now.bindings_to(destination_kind::queue, plan.end.queue).empty())
    return declare_node(one);
  delete_subscription(plan.end.queue, [this, one](std::optional<terminus_error> failed) {
    if (!failed) return declare_node(one);
    failed->description = "cannot change the subscription's topic or filter: " + failed->description;
    finish(one, std::move(failed));
  });
}

void terminus_resolver::declare_node(const attempt_ptr& one) {
  const auto& queue = one->plan.queue;
  if (!queue || has_queue(queue->name)) return bind_node(one);
  request(*queue, [this, one](std::optional<terminus_error> failed) {
    if (failed) return finish(one, std::move(failed));
    bind_node(one);
  });
}

void terminus_resolver::bind_node(const attempt_ptr& one) {
  const auto& binding = one->plan.binding;
  if (!binding || is_subscribed(broker_.snapshot(), *binding)) return finish(one);
  request(*binding, [this, one](const std::optional<terminus_error>& failed) {
    if (!failed) return finish(one);
    // Another member has joined and left meanwhile, which deleted the queue.
    if (one->plan.end.is_shared && failed->condition == condition::not_found && one->retries_left-- > 0)
      return declare_node(one);
    detach(one->plan.end, /*is_closed=*/false,
           [this, one, failed](const std::optional<terminus_error>&) { finish(one, failed); });
  });
}

void terminus_resolver::finish(const attempt_ptr& one, std::optional<terminus_error> failed) {
  client_.handle().post([one, why = std::move(failed)] {
    if (why) return one->then(*why);
    one->then(std::move(one->plan.end));
  });
}

void terminus_resolver::detach(const terminus& end, bool is_closed, done_handler then) {
  if (!then) then = [](const std::optional<terminus_error>&) {};
  if (end.lifetime == terminus::deleted_at::detach) {
    // If this fails, the exclusive queue still ends with the connection.
    if (broker_.delete_queue(
            end.queue, [then](reply&) { then(std::nullopt); }, gateway::checked::no))
      call_later(then);
    return;
  }
  if (end.lifetime == terminus::deleted_at::never || !is_closed) return call_later(then);
  // A member just leaves a subscription that others share. JMS's unsubscribe has no source, and must fail then.
  delete_subscription(
      end.queue, [then, may_stay = end.is_shared && !end.is_recovered](std::optional<terminus_error> failed) {
        if (may_stay && failed && failed->condition == condition::resource_locked) failed.reset();
        then(std::move(failed));
      });
}

void terminus_resolver::delete_subscription(const std::string& queue, const done_handler& then) {
  if (const auto why = broker_.permissions()->delete_queue(queue))
    return call_later(then, terminus_error_of(*why));
  const auto found = broker_.find_queue(queue);
  if (std::holds_alternative<refusal>(found)) return call_later(then);
  const auto id = std::get<queue_ptr>(found)->id;
  const auto token = broker_.expect_reply([this, then, queue, id](reply& response) {
    const auto* why = std::get_if<refusal>(&response.what);
    const auto* present = broker_.snapshot().find_queue(queue);
    if (why == nullptr || present == nullptr || (*present)->id != id) return then(std::nullopt);
    auto failed = terminus_error_of(*why);
    if (why->why == refusal::kind::precondition_failed) failed.condition = condition::resource_locked;
    then(std::move(failed));
  });
  port_of(*std::get<queue_ptr>(found))
      .post(delete_queue{.from = client_.self(), .token = token, .if_unused = true});
}

std::variant<const node_address*, terminus_error> terminus_resolver::address_of(
    const message_sections& message) {
  const auto text = message.property(property_field::to).as_text().value_or("");
  if (text.empty())
    return terminus_error{condition::precondition_failed,
                          "the link has no target address, so the message needs the property 'to'"};
  const auto type =
      text.starts_with('/') ? node_type::queue : annotated_node_type(message.message_annotations);
  if (text != last_text_ || type != last_type_) {
    auto parsed = parse_address(text, type);
    if (!parsed) return terminus_error{condition::precondition_failed, parsed.error().text};
    last_address_ = std::move(*parsed);
    last_text_ = text;
    last_type_ = type;
  }
  if (last_address_.what == node_address::kind::temporary_topic && !has_queue(last_address_.key))
    return terminus_error_of(missing("temporary topic", last_address_.key));
  return &last_address_;
}

bool terminus_resolver::lacks_queue(const node_address& to) {
  return to.what == node_address::kind::queue && !has_queue(to.key);
}

void terminus_resolver::create_queue(const node_address& to, const done_handler& then) {
  if (const auto why = check_target(to)) return call_later(then, terminus_error_of(*why));
  request(implicit_queue(to.key), then);
}

void terminus_resolver::request(gateway::topology_command command, const done_handler& then) {
  const auto denied = broker_.request(std::move(command), [then](reply& response) {
    const auto* why = std::get_if<refusal>(&response.what);
    then(why != nullptr ? std::optional{terminus_error_of(*why)} : std::nullopt);
  });
  if (denied) call_later(then, terminus_error_of(*denied));
}

void terminus_resolver::call_later(const done_handler& then, std::optional<terminus_error> failed) {
  client_.handle().post([then, why = std::move(failed)] { then(why); });
}

}  // namespace posthorn::amqp10
