// Attaching and detaching links [amqp10 9].
#include "gateway/amqp10/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/connection.hpp"

namespace posthorn::amqp10 {

namespace {

constexpr std::size_t link_name_size_max = 2048;
constexpr std::size_t consumer_tag_size_max = 255;
constexpr unsigned join_attempts_max = 20;
constexpr std::chrono::milliseconds join_retry_step{10};

std::optional<terminus_error> unsupported_in(const attach_frame& attach) {
  if (attach.name.size() > link_name_size_max)
    return terminus_error{condition::invalid_field, "a link's name may have at most 2048 bytes"};
  if (!attach.unsettled.elements().empty() || attach.incomplete_unsettled)
    return terminus_error{condition::not_implemented,
                          "link resumption is not supported: attach without unsettled deliveries"};
  if (!attach.target || !attach.target->is_coordinator) return std::nullopt;
  if (attach.role == link_role::receiver)
    return terminus_error{condition::invalid_field, "only a sender can attach to the coordinator"};
  if (has_symbol(attach.target->capabilities, "amqp:distributed-transactions"))
    return terminus_error{condition::not_implemented, "distributed transactions are not supported"};
  return std::nullopt;
}

// Returns a reply that repeats the client's termini, with views into `encoded`.
attach_frame attach_reply(const link_endpoint& link, std::string_view encoded) {
  auto given = std::get<attach_frame>(decode_performative(encoded).value());
  attach_frame out{.name = given.name,
                   .handle = link.handle,
                   .snd_settle_mode = link.settle_mode,
                   .source = std::move(given.source),
                   .target = std::move(given.target)};
  if (link.is_incoming()) {
    out.role = link_role::receiver;
    out.max_message_size = link.message_size_max;
  } else {
    out.rcv_settle_mode = given.rcv_settle_mode;
    out.initial_delivery_count = link.out().credit.delivery_count();
  }
  const std::string_view capability = link.is_incoming() ? "DELAYED_DELIVERY" : "SHARED-SUBS";
  if (has_symbol(given.desired_capabilities, capability)) out.offered_capabilities = {capability};
  return out;
}

}  // namespace

void session::on_attach(const attach_frame& attach, std::string_view encoded) {
  if (attach.handle > handle_max_)
    return connection_.fail(
        {condition::framing_error, "handle " + std::to_string(attach.handle) + " exceeds handle-max " +
                                       std::to_string(handle_max_) + ": see amqp.link_max_per_session"});
  if (links_.contains(attach.handle))
    return end(
        terminus_error{condition::handle_in_use, "handle " + std::to_string(attach.handle) + " is in use"});
  auto& link = links_[attach.handle];
  link.handle = attach.handle;
  link.name = attach.name.substr(0, link_name_size_max);
  link.settle_mode = attach.snd_settle_mode;
  // The node may start its own count anywhere, so it takes a receiver's suggestion too.
  const auto count = attach.initial_delivery_count.value_or(0);
  if (attach.role == link_role::sender) {
    link.message_size_max = connection_.transport().server().settings.message_size_max;
    link.in().credit = receive_window{count};
    link.in().is_coordinator = attach.target && attach.target->is_coordinator;
  } else {
    link.message_size_max = attach.max_message_size;
    auto& out = link.role.emplace<outgoing_link>();
    out.credit = link_credit{count};
    if (attach.source)
      out.default_outcome = outcome_of(attach.source->default_outcome).value_or(outcome::released);
  }
  if (auto why = unsupported_in(attach)) return refuse_link(link, encoded, std::move(*why));
  if (link.is_incoming() && link.in().is_coordinator) return accept_link(link, encoded);
  resolve_link(link, std::string{encoded}, 1);
}

void session::resolve_link(link_endpoint& link, const std::string& attach, unsigned attempt) {
  auto on_resolved = [this, &link, attach, attempt](std::variant<terminus, terminus_error> found) {
    if (auto* why = std::get_if<terminus_error>(&found)) return refuse_link(link, attach, std::move(*why));
    link.end = std::move(std::get<terminus>(found));
    if (link.is_incoming() || link.is_management()) return accept_link(link, attach);
    start_consumer(link, attach, attempt);
  };
  connection_.termini().resolve(std::get<attach_frame>(decode_performative(attach).value()),
                                connection_.awaited(std::move(on_resolved)));
}

// The last member of a shared subscription may delete its queue while this link joins, which then makes a new one.
void session::retry_or_refuse(link_endpoint& link, const std::string& attach, unsigned attempt,
                              const refusal& why) {
  if (!link.end.is_shared || why.why != refusal::kind::not_found || attempt == join_attempts_max)
    return refuse_link(link, attach, terminus_error_of(why));
  if (const auto consumer = std::exchange(link.out().consumer, std::nullopt)) consumers_.erase(*consumer);
  const auto retry = [this, &link, attach, attempt] { resolve_link(link, attach, attempt + 1); };
  connection_.transport().call_after(attempt * join_retry_step, connection_.awaited(retry));
}

void session::start_consumer(link_endpoint& link, const std::string& attach, unsigned attempt) {
  const auto remember = [this, &link](consumer_id consumer) {
    link.out().consumer = consumer;
    consumers_.emplace(consumer, &link);
  };
  std::string tag{cut_between_characters(link.name, consumer_tag_size_max)};
  if (tag.empty()) tag = "link-" + std::to_string(link.handle);
  if (link.end.what == terminus::kind::direct_reply) {
    if (channel_.replies)
      return refuse_link(link, attach,
                         {condition::resource_limit_exceeded, "a session may have only one volatile queue"});
    remember(broker_.consume_replies(channel_, std::move(tag), /*uses_credit=*/true));
    link.end.address = queue_address(channel_.replies->address);
    return accept_link(link, attach);
  }

  const auto on_started = connection_.awaited([this, &link, attach, attempt](const reply& response) {
    if (const auto* why = std::get_if<refusal>(&response.what))
      return retry_or_refuse(link, attach, attempt, *why);
    if (!link.out().consumer)
      return refuse_link(link, attach,
                         {condition::resource_deleted, "the queue was deleted or is unavailable"});
    accept_link(link, attach);
  });
  // A pre-settled message is acknowledged when it is sent, so none is lost while it waits for the window.
  gateway::consumer_request wanted{.tag = std::move(tag),
                                   .arguments = link.end.consumer_arguments,
                                   .no_ack = link.end.browses,
                                   .exclusive = link.end.is_exclusive,
                                   .uses_credit = true};
  // Permissions are checked at once. If the queue itself refuses access, another consumer has it exclusively.
  const auto* const queue = broker_.snapshot().find_queue(link.end.queue);
  const auto on_reply = [on_started,
                         is_actor = queue != nullptr && (*queue)->of_actor](const reply& response) {
    const auto* const why = std::get_if<refusal>(&response.what);
    if (why == nullptr || why->why != refusal::kind::access_refused || is_actor) return on_started(response);
    on_started(reply{0, refusal{refusal::kind::resource_locked, why->text}});
  };
  const auto started = broker_.consume(channel_, link.end.queue, std::move(wanted), on_reply);
  if (const auto* why = std::get_if<refusal>(&started)) return on_started(reply{0, *why});
  remember(std::get<consumer_id>(started));
}

void session::accept_link(link_endpoint& link, std::string_view attach) {
  link.at = link_endpoint::phase::attached;
  auto response = attach_reply(link, attach);
  if (link.is_incoming() && link.in().is_coordinator) {
    response.target->capabilities = {"amqp:local-transactions", "amqp:multi-txns-per-ssn",
                                     "amqp:multi-ssns-per-txn"};
  } else {
    link.end.echo(response);
  }
  std::string properties;
  if (link.is_management()) {
    writer{properties}.map([](writer& w) { w.symbol("paired").boolean(true); });
    response.properties = value::of(properties);
  } else if (!link.is_incoming()) {
    auto& source = *response.source;
    source.outcomes = {"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list",
                       "amqp:modified:list"};
    if (!outcome_of(source.default_outcome)) source.default_outcome = {state_kind::released};
  }
  connection_.send(number_, response);
  if (link.is_incoming()) return renew_credit(link);
  if (link.out().is_active) send_link_state(link);
}

void session::refuse_link(link_endpoint& link, std::string_view attach, terminus_error why) {
  auto response = attach_reply(link, attach);
  link.is_incoming() ? response.target.reset() : response.source.reset();
  connection_.send(number_, response);
  fail_link(link, std::move(why));
}

void session::fail_link(link_endpoint& link, terminus_error why) {
  if (link.at == link_endpoint::phase::detached) return;
  stop_link(link, nullptr);
  connection_.termini().detach(link.end, /*is_closed=*/false, nullptr);
  connection_.send(number_, detach_frame{link.handle, true, connection_.fitted(why)});
  log_error("link " + quoted_excerpt(link.name) + " was detached", why);
}

void session::on_detach(const detach_frame& detach) {
  auto* const link = find_link(detach.handle);
  if (link == nullptr) return;
  if (link->is_attached()) {
    const auto respond = connection_.awaited(
        [this, handle = detach.handle, is_closed = detach.closed](std::optional<terminus_error> why) {
          detach_frame response{handle, is_closed};
          if (why) response.error = connection_.fitted(*why);
          connection_.send(number_, response);
        });
    if (!link->is_incoming()) link->out().closes_in_order = !detach.error;
    stop_link(*link, [this, node = link->end, deletes = detach.closed && !detach.error, respond] {
      connection_.termini().detach(node, deletes, respond);
    });
  }
  links_.erase(detach.handle);
}

void session::stop_link(link_endpoint& link, const std::function<void()>& then) {
  link.at = link_endpoint::phase::detached;
  if (link.is_incoming()) {
    auto& in = link.in();
    if (in.partial && in.partial->transaction)
      connection_.transactions().set_rollback_only(*in.partial->transaction, "a link ended within a message");
    (void)take_partial(in);
    if (in.is_coordinator) connection_.transactions().on_detached(link);
    if (then) then();
    return;
  }
  stop_consumer(link, then);
}

std::size_t session::release_prefetched(const std::function<void()>& on_cancelled) {
  std::size_t count = 0;
  for (auto& [handle, link] : links_) {
    if (link.is_incoming() || !link.out().consumer || !link.out().prefetches) continue;
    link.out().closes_in_order = true;
    stop_consumer(link, on_cancelled);
    ++count;
  }
  return count;
}

void session::stop_consumer(link_endpoint& link, const std::function<void()>& then) {
  // The queue learns of the cancellation first, so it does not offer the requeued messages to this consumer.
  const auto consumer = std::exchange(link.out().consumer, std::nullopt);
  if (consumer) {
    consumers_.erase(*consumer);
    broker_.cancel(*consumer, [then](reply&) {
      if (then) then();
    });
  }
  requeue_unsettled(link);
  drop_waiting(link, 0);
  ready_.remove(&link);
  send_waiting();
  if (!consumer && then) then();
}

}  // namespace posthorn::amqp10
