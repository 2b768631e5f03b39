// The client's outcomes for its deliveries, also within transactions [amqp10 3] [amqp10 4] [amqp10 15].
#include "gateway/amqp10/session.hpp"

#include "gateway/amqp10/connection.hpp"
#include "gateway/amqp10/message.hpp"
#include "gateway/core/kept_rejection.hpp"

#include <set>

namespace posthorn::amqp10 {

namespace {

// Returns null if the state changes nothing.
result<modification_ptr> modification_in(const delivery_state& state) {
  const auto& annotations = state.message_annotations;
  if (annotations.elements().empty()) return modification_ptr{};
  modification change{annotations.encoded(), delivery_time_in(annotations).value_or(0)};
  if (change.annotations.size() > modification::annotations_size_max)
    return refused("the message-annotations of modified may have at most " +
                   std::to_string(modification::annotations_size_max) + " bytes");
  for (const auto& entry : annotations.entries()) {
    if (!entry.first.as_text()) return refused("the keys of message-annotations must be symbols");
  }
  return std::make_shared<const modification>(std::move(change));
}

}  // namespace

std::optional<outcome> session::outcome_of(const delivery_state& state) noexcept {
  switch (state.kind) {
    case state_kind::accepted: return outcome::acknowledged;
    case state_kind::rejected: return outcome::rejected;
    case state_kind::released: return outcome::released;
    case state_kind::modified:
      if (state.undeliverable_here) return state.delivery_failed ? outcome::rejected : outcome::discarded;
      return state.delivery_failed ? outcome::returned : outcome::released;
    case state_kind::none:
    case state_kind::received:
    case state_kind::declared: break;
  }
  return std::nullopt;
}

void session::answer(std::uint64_t tag, outcome how, const modification_ptr& change) {
  const auto& node = connection_.transport().server().node.context();
  const auto sent = gateway::with_kept_rejection(node, channel_, tag, {how, change});
  expects(broker_.answer(channel_, tag, sent.how, sent.change), "the channel knows every unsettled delivery");
}

void session::on_disposition(const disposition_frame& disposition) {
  // The node settles a publish with its outcome, whatever the sender says about it meanwhile.
  if (disposition.role == link_role::sender) return;
  const auto last = disposition.last.value_or(disposition.first);
  if (serial_distance(disposition.first, last) < 0)
    return end(terminus_error{condition::invalid_field, "the disposition's 'last' precedes its 'first'"});
  const auto& state = disposition.state;
  const auto chosen = outcome_of(state);
  if (!chosen && !disposition.settled) return;

  auto& transactions = connection_.transactions();
  const auto transaction = state.txn_id ? coordinator::number_of(*state.txn_id) : 0;
  auto* const work = state.txn_id ? transactions.enlist(transaction, *this) : nullptr;
  const auto change = modification_in(state);
  std::optional<terminus_error> failure;
  if (!change) failure = {condition::invalid_field, change.error().text};
  if (state.txn_id && work == nullptr) failure = coordinator::unknown_id();

  std::set<std::uint32_t> failed_handles;
  const auto apply = [&](std::uint32_t id, unsettled_deliveries::entry& one) {
    if (!one.is_enlisted && !failure) {
      const auto how = chosen ? *chosen : links_.at(one.handle).out().default_outcome;
      if (work == nullptr) {
        answer(one.tag, how, *change);
        return true;
      }
      const auto& node = connection_.transport().server().node.context();
      auto held = gateway::with_kept_rejection(node, channel_, one.tag, {how, *change});
      if (auto why = broker_.hold_answer(work->held, channel_, one.tag, held.how, std::move(held.change))) {
        failure = {condition::resource_limit_exceeded, std::move(why->text)};
      } else {
        one.is_enlisted = true;
        work->delivery_ids.push_back(id);
      }
    }
    if (!one.is_enlisted) failed_handles.insert(one.handle);
    if (disposition.settled) one.is_forgotten = true;
    return false;
  };
  connection_.transport().worker().turn.spend(unsettled_.remove_if(disposition.first, last, apply) / 4);

  for (const auto handle : failed_handles) {
    transactions.set_rollback_only(transaction, failure->description);
    fail_link(links_.at(handle), *failure);
  }
  if (disposition.settled || state.txn_id || failure) return;
  const delivery_state applied{.kind = state.kind,
                               .delivery_failed = state.delivery_failed,
                               .undeliverable_here = state.undeliverable_here};
  connection_.send(number_,
                   disposition_frame{link_role::sender, disposition.first, disposition.last, true, applied});
}

void session::requeue_unsettled(const link_endpoint& link) {
  // Messages that were only prefetched must not use up a delivery limit. Qpid JMS releases them only after the detach.
  const auto& out = link.out();
  const bool is_failure = !out.closes_in_order && !channel_.delivered.is_excused() &&
                          (!out.reads_quorum_queue || out.default_outcome == outcome::returned);
  const auto examined = unsettled_.remove_if([&](std::uint32_t, unsettled_deliveries::entry& one) {
    if (one.handle != link.handle) return false;
    one.is_forgotten = true;
    if (!one.is_enlisted) answer(one.tag, is_failure ? outcome::returned : outcome::released);
    return !one.is_enlisted;
  });
  connection_.transport().worker().turn.spend(examined / 4);
}

void session::on_committed(const std::vector<std::uint32_t>& delivery_ids) {
  const auto finish = [this](std::uint32_t id, const unsettled_deliveries::entry& one) {
    if (!one.is_forgotten)
      connection_.send(number_, disposition_frame{link_role::sender, id, std::nullopt, true});
    return true;
  };
  for (const auto id : delivery_ids) unsettled_.remove_if(id, id, finish);
}

// A delivery that the client has not settled stays with it, and can get another outcome.
void session::on_rolled_back(const std::vector<std::uint32_t>& delivery_ids, outcome how) {
  const auto restore = [this, how](std::uint32_t, unsettled_deliveries::entry& one) {
    one.is_enlisted = false;
    // Closing the channel requeues everything, without offering it to this session again.
    if (one.is_forgotten && !has_ended_) answer(one.tag, how);
    return one.is_forgotten;
  };
  for (const auto id : delivery_ids) unsettled_.remove_if(id, id, restore);
}

}  // namespace posthorn::amqp10
