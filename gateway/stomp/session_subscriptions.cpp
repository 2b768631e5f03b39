// SUBSCRIBE and UNSUBSCRIBE, temporary queues, deliveries, and their acknowledgements.
#include "gateway/stomp/session.hpp"

#include "gateway/core/kept_rejection.hpp"
#include "gateway/core/names.hpp"
#include "gateway/stomp/message.hpp"

namespace posthorn::stomp {

namespace {

bool has_single_active_consumer(const queue_ptr* queue) {
  if (queue == nullptr) return false;
  const auto arguments = decode_arguments((*queue)->arguments);
  const auto* value = arguments ? arguments->find("x-single-active-consumer") : nullptr;
  return value != nullptr && as_bool(*value).value_or(false);
}

// Without an id, which STOMP 1.0 does not require, the destination identifies a subscription.
std::string subscription_id(const header_list& headers) {
  return std::string{headers.find("id").value_or(headers.find("destination").value_or(""))};
}

}  // namespace

void session::on_subscribe() {
  repeats_ = broker_.waits_for_lease();
  if (repeats_) return;
  const auto& headers = frame_.headers;
  auto from = parse_destination(headers, config_);
  if (!from) return fail("Invalid destination", from.error().text);
  if (from->what == destination::kind::temp_queue && !prepare_queue(*from)) return;
  const auto publisher = digest_of(broker_.client_id().empty() ? name_ : broker_.client_id());
  const auto plan =
      plan_subscription(headers, *from, config_,
                        {broker_.client_id(), publisher, gateway::generated(subscription_queue_prefix)});
  if (!plan) return fail("Invalid header", plan.error().text);
  if (plan->is_no_local) publisher_ = publisher;

  const auto id = subscription_id(headers);
  subscription added{std::string{*headers.find("destination")}};
  if (!from->is_queue()) added.own_queue = plan->queue.name;
  added.ack = plan->ack;
  added.has_id = headers.find("id").has_value();
  if (!add_subscription(id, std::move(added))) return;
  declare_and_bind(*plan, [this, id, planned = *plan] { consume(id, planned, [this] { complete(); }); });
}

bool session::add_subscription(const std::string& id, subscription added) {
  if (id.empty() || (added.has_id && id.size() > id_size_max)) {
    fail("Invalid header", invalid_header("id", id, "1 to 255 bytes").text);
  } else if (subscriptions_.size() >= config_.max_subscriptions) {
    fail("not_allowed", "the connection has reached stomp.max_subscriptions (" +
                            std::to_string(config_.max_subscriptions) + ')');
  } else if (!subscriptions_.try_emplace(id, std::move(added)).second) {
    fail("Duplicated subscription identifier",
         "a subscription with the id " + excerpt(id) + " already exists");
  }
  return phase_ != phase::ending;
}

void session::declare_and_bind(const subscription_plan& plan, const continuation& next) {
  const auto& now = broker_.snapshot();
  const bool exists = now.find_queue(plan.queue.name) != nullptr;
  // These checks come first, so that a refused subscription leaves no durable queue behind.
  if (const auto why = broker_.permissions()->read_queue(plan.queue.name)) return fail(*why);
  auto after_declare = next;
  if (const auto& binding = plan.binding) {
    if (const auto why = broker_.permissions().bind(now, resource_kind::queue, binding->destination,
                                                    binding->source, binding->routing_key))
      return fail(*why);
    if (now.find_exchange(binding->source) == nullptr)
      return fail("not_found",
                  "no exchange " + quoted_name(binding->source) + " in vhost " + quoted_name(now.vhost()));
    const continuation add = [this, next, added = *binding] { request(added, next); };
    after_declare = add;
    if (exists && plan.replaces_bindings)
      after_declare = [this, add, kept = *binding] { remove_other_bindings(kept, add); };
  }
  if (exists ? plan.checks_queue : plan.creates_queue) return request(plan.queue, after_declare);
  after_declare();
}

// The new binding is added last, so a subscription that has it has no other, and needs no search.
void session::remove_other_bindings(const bind& kept, const continuation& next) {
  const auto& now = broker_.snapshot();
  if (now.find_binding(
          {{}, kept.source, kept.kind, kept.destination, kept.routing_key, kept.arguments, false, {}}) !=
      nullptr)
    return next();
  const auto others = now.bindings_to(kept.kind, kept.destination);
  if (others.empty()) return next();
  const auto& stale = *others.front();
  request(unbind{stale.kind, stale.source, stale.destination, stale.routing_key, stale.arguments},
          [this, kept, next] { remove_other_bindings(kept, next); });
}

void session::consume(const std::string& id, const subscription_plan& plan, continuation next) {
  gateway::consumer_request wanted{id, plan.consumer_arguments, plan.prefetch};
  wanted.no_ack = plan.ack == ack_mode::automatic || plan.browses;
  wanted.exclusive =
      plan.is_exclusive && !has_single_active_consumer(broker_.snapshot().find_queue(plan.queue.name));
  const auto started =
      broker_.consume(broker_.channel(), plan.queue.name, std::move(wanted), then(std::move(next)));
  if (const auto* why = std::get_if<refusal>(&started)) return fail(*why);
  subscriptions_.at(id).consumer = std::get<consumer_id>(started);
}

const std::string* session::temp_queue(std::string_view name) {
  if (const auto found = temp_queues_.find(name); found != temp_queues_.end()) return &found->second;
  if (name.size() > id_size_max || temp_queues_.size() >= config_.max_subscriptions) {
    fail("not_allowed",
         "a connection may have stomp.max_subscriptions temporary queues, with names of at most 255 bytes");
    return nullptr;
  }
  const std::string id{name};
  // ActiveMQ's clients subscribe to their temporary queues themselves.
  if (!is_activemq() && !add_subscription(id, {id})) return nullptr;
  subscription_plan plan;
  plan.queue.name = gateway::generated("amq.gen-");
  plan.queue.exclusive = plan.queue.server_named = true;
  temp_queues_.emplace(id, plan.queue.name);
  repeats_ = true;
  request(plan.queue, [this, id, plan] {
    if (!is_activemq()) consume(id, plan, [] {});
  });
  return nullptr;
}

void session::on_unsubscribe() {
  repeats_ = broker_.waits_for_lease();
  if (repeats_) return;
  const auto& headers = frame_.headers;
  const auto id = subscription_id(headers);
  auto found = subscriptions_.find(id);
  if (found == subscriptions_.end() && !headers.find("id"))
    found = std::find_if(subscriptions_.begin(), found,
                         [&](const auto& one) { return one.second.destination == id; });
  if (found == subscriptions_.end()) {
    if (!is_durable(headers))
      return fail("No subscription found", "there is no subscription with the id " + excerpt(id));
    const auto queue = durable_queue_name(headers, broker_.client_id());
    if (!queue) return fail("Invalid header", queue.error().text);
    return remove_subscription(id, *queue);
  }
  auto deleted = is_durable(headers) ? found->second.own_queue : std::string{};
  // A temporary queue ends with its subscription.
  if (auto temporary = temp_queues_.extract(found->second.destination)) deleted = temporary.mapped();
  const continuation remove = [this, key = found->first, deleted] { remove_subscription(key, deleted); };
  if (!found->second.consumer) return remove();
  broker_.cancel(*found->second.consumer, then(remove));
}

void session::remove_subscription(const std::string& id, const std::string& deleted_queue) {
  // ActiveMQ requeues the unacknowledged messages. With RabbitMQ, the client can still acknowledge them.
  if (const auto removed = subscriptions_.extract(id); removed && removed.mapped().consumer && is_activemq())
    unacked_.take_all(removed.mapped().consumer->value,
                      [this](delivery_id one, bool) { answer(one, outcome::released); });
  if (deleted_queue.empty()) return complete();
  if (const auto why = broker_.delete_queue(deleted_queue, then([this] { complete(); }))) fail(*why);
}

void session::on_delivery(gateway::session_channel&, const gateway::channel_holder& consumer,
                          const delivery& what, std::uint64_t tag) {
  const auto& to = subscriptions_.at(consumer.tag);
  const delivery_id id{consumer.no_ack ? 0 : consumer.id.value, tag};
  if (!consumer.no_ack) unacked_.add(id, to.ack == ack_mode::cumulative);
  id.write(name_, message_id_);
  delivery_context context{version_, {}, message_id_, {}, to.ack != ack_mode::automatic, what.redelivered};
  if (to.has_id) context.subscription = consumer.tag;
  if (is_activemq() && to.own_queue.empty()) context.destination = to.destination;
  std::optional<std::string> changed;
  const auto start = client_.out().size();
  append_message(client_.out(), *what.message, gateway::properties_for(consumer, what, changed), config_,
                 context);
  end_frame(start);
}

void session::on_consumer_ended(gateway::session_channel&, const gateway::channel_holder& consumer,
                                gateway::consumer_end why) {
  using gateway::consumer_end;
  if (why != consumer_end::browsed_all) {
    const auto* reason = why == consumer_end::queue_gone  ? "its queue was deleted or is unavailable"
                         : why == consumer_end::timed_out ? "a message was not acknowledged in time"
                                                          : "the user may no longer read its queue";
    return end(error_frame{"Server cancelled subscription",
                           "subscription " + excerpt(consumer.tag) + " has ended: " + reason, std::nullopt,
                           consumer.tag});
  }
  if (client_.is_closing()) return;
  auto& browser = subscriptions_.at(consumer.tag);
  browser.consumer.reset();
  delivery_id{}.write(name_, message_id_);
  const auto start = client_.out().size();
  frame_writer writer{client_.out(), "MESSAGE", version_};
  writer.add("subscription", consumer.tag)
      .add("destination", browser.destination)
      .add("message-id", message_id_);
  if (browser.ack != ack_mode::automatic && version_ == version::v1_2) writer.add("ack", message_id_);
  writer.add("browser", "end").finish();
  end_frame(start);
}

void session::on_ack(outcome how) {
  const std::string_view name = version_ == version::v1_2 ? "id" : "message-id";
  const auto text = frame_.headers.find(name).value_or("");
  const auto id = delivery_id::parse(name_, text);
  if (!id)
    return fail("Invalid header",
                invalid_header(name, text, "the id of a message that this connection has received").text);
  open_transaction* within = nullptr;
  if (frame_.headers.find("transaction")) {
    within = named_transaction();
    if (within == nullptr) return;
  }
  if (id->consumer == 0) return complete();
  const auto* holder = broker_.traffic().find(consumer_id{id->consumer});
  if (holder != nullptr && within == nullptr && !comes_back(how)) {
    const auto& queue = holder->channel->holders[holder->index].queue;
    if (queue->durable && !port_of(*queue).stream) remember_acked(queue);
  }
  // A client of ActiveMQ expects a dead letter, unless it says `requeue:false`.
  const bool expects_dead_letter =
      how == outcome::discarded && is_activemq() && !frame_.headers.find("requeue");
  std::optional<refusal> refused;
  const bool is_outstanding = unacked_.take(*id, [&](delivery_id one, bool is_cumulative) {
    gateway::modified_outcome sent{how};
    if (expects_dead_letter)
      sent = gateway::with_kept_rejection(client_.server().node.context(), broker_.channel(), one.tag, sent);
    if (within == nullptr) return answer(one, sent.how, sent.change);
    if (auto why = broker_.hold_answer(within->work, broker_.channel(), one.tag, sent.how, sent.change)) {
      refused = std::move(why);
    } else {
      within->answered.add(one, is_cumulative);
    }
  });
  if (refused) return fail("Bad transaction", refused->text);
  if (!is_outstanding)
    return fail("Message not found", "message " + excerpt(text) + " is already acknowledged");
  complete();
}

void session::remember_acked(const queue_ptr& queue) {
  if (!acked_queues_.insert_or_assign(queue->id, queue).second || acked_queues_.size() % 64 != 0) return;
  // A client that never asks for a receipt must not keep deleted queues in memory.
  std::erase_if(acked_queues_, [](const auto& one) { return port_of(*one.second).is_closed(); });
}

void session::answer(delivery_id id, outcome how, const modification_ptr& change) {
  expects(broker_.answer(broker_.channel(), id.tag, how, change),
          "the channel knows every unacknowledged delivery");
}

}  // namespace posthorn::stomp
