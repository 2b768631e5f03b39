// The publishes that only shovels and federation links make.
#include "durable/actor_registry.hpp"
#include "gateway/core/broker_session.hpp"
#include "gateway/core/connection.hpp"
#include "gateway/core/link_actor.hpp"
#include "gateway/core/session_activity.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/queue/kept_letter.hpp"

namespace posthorn::gateway {

std::string_view broker_session::link_queue() const noexcept {
  return connection_.link() != nullptr ? std::string_view{connection_.link()->queue} : "";
}

std::optional<refusal> broker_session::check_link_message(std::string_view exchange, std::string_view key,
                                                          bytes properties) {
  // A message for the link's queue keeps the name of its exchange, by which the node recognises its own commands.
  if (exchange.starts_with("amq.posthorn."))
    return refusal{refusal::kind::access_refused, "the exchange " + quoted_name(exchange) + " is reserved"};
  const auto& where = snapshot();
  const bool is_routed = link_queue().empty();
  if (is_routed ? exchange.empty() && key == kept_queue : link_queue() == kept_queue)
    return kept_queue_is_reserved();
  const auto guarded = is_routed ? find_guarded(node_, where, exchange, key, properties)
                                 : find_guarded(node_, where, "", link_queue());
  return permissions_->sends(node_, where).check(guarded, is_routed ? exchange : "", properties);
}

std::optional<refusal> broker_session::route_to_link_queue(session_channel& c, const envelope& message) {
  auto exchange = exchange_for(c, "");
  if (auto* no = std::get_if<refusal>(&exchange)) return std::move(*no);
  auto queue = find_queue(link_queue());
  if (auto* no = std::get_if<refusal>(&queue)) return std::move(*no);
  c.route.figures = std::get<const exchange_state*>(exchange)->figures;
  c.route.queues.assign(1, std::get<queue_ptr>(queue));
  return check_link_message(message.exchange(), message.routing_key(), message.properties());
}

std::optional<refusal> broker_session::forward_parcel(session_channel& c, const envelope& message) {
  constexpr auto invalid = refusal::kind::precondition_failed;
  if (!c.replies || !c.confirming)
    return refusal{invalid, "a parcel needs confirms and a consumer of direct replies"};
  const auto parcel = read_parcel(message.body());
  if (!parcel) return refusal{invalid, parcel.error().text};
  connection_.worker().turn.spend(parcel->messages.size());
  for (const auto& one : parcel->messages) {
    auto exchange = exchange_for(c, link_queue().empty() ? one.exchange : "");
    if (auto* no = std::get_if<refusal>(&exchange)) return std::move(*no);
    if (auto no = check_message(one.properties, one.body.size())) return no;
    if (auto wrong = invalid_copies(one.properties)) return refusal{invalid, std::move(*wrong)};
    if (auto no = permissions_->publish_topics(*std::get<const exchange_state*>(exchange), one.routing_key,
                                               one.properties))
      return no;
    if (auto no = check_link_message(one.exchange, one.routing_key, one.properties)) return no;
  }

  // This node's own links keep their position when another user sets their parameter.
  const auto actor =
      link_actor_name(vhost_->name(), connection_.link() != nullptr ? "" : account(), parcel->head.link);
  auto& kind = connection_.server().link_kind;
  kind.add_soon();
  std::vector<queue_ptr> to;
  if (kind.is_added()) to.push_back(actor_definition(node_, actor));
  if (traffic().publish(
          c, link_actor_request(node_, actor, identity(), c.replies->address, link_queue(), message), to) ==
      1)
    node_.figures.publishers.fetch_add(1, std::memory_order_relaxed);
  if (to.empty()) {
    c.published.reject_last();
    report_settled(c);
  }
  return std::nullopt;
}

}  // namespace posthorn::gateway
