#include "gateway/core/queue_traffic.hpp"

#include "actors/woken_together.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"

#include <algorithm>

namespace posthorn::gateway {

namespace {

// Bytes that may be on their way to one consumer; less when a connection has many.
constexpr std::int64_t window_max = std::int64_t{1} << 20;
constexpr std::int64_t window_min = std::int64_t{32} << 10;
constexpr std::int64_t window_all = std::int64_t{8} << 20;

// A confirm waits for the publishes before it in any case, so a queue may use about that time to wait for an ack
// (ADR 30). A written message takes up to 10 µs, and 30 µs if the messages are spread over thousands of queues.
// With 5 µs, a busy consumer was often just too late, and an encrypted queue had less than half the rate at 1 KiB.
std::chrono::milliseconds write_delay_for(std::size_t queue_count, std::uint64_t backlog) {
  constexpr std::uint64_t many_queues = 32, backlog_max = 5000;
  const auto microseconds = (queue_count < many_queues ? 10U : 30U) * std::min(backlog, backlog_max);
  return std::chrono::milliseconds{std::max<std::uint64_t>(1, microseconds / 1000)};
}

// Returns, for each holder, the deliveries that may have caused the channel's end: docs/broker/queues.md#failed-deliveries.
std::vector<std::vector<sequence_range>> failed_deliveries(const channel_traffic& c) {
  std::vector<std::vector<sequence_range>> out(c.holders.size());
  if (c.delivered.is_excused()) return out;
  c.delivered.for_each_unanswered([&](const delivery_ledger::entry& e) {
    auto& failed = out.at(e.holder);
    const bool is_prefetched = !failed.empty() && !c.holders[e.holder].tag.empty();
    if (is_prefetched && !c.blames_prefetched) return;
    if (!failed.empty() && failed.back().last.value + 1 == e.at.value) {
      failed.back().last = e.at;
    } else {
      failed.push_back({e.at, e.at});
    }
  });
  return out;
}

}  // namespace

// --- channels -----------------------------------------------------------------------------------------------------

void queue_traffic::open(channel_traffic& c) {
  while (channels_.contains(++last_incarnation_)) {
  }
  c.incarnation = last_incarnation_;
  channels_.emplace(c.incarnation, &c);
}

void queue_traffic::close(channel_traffic& c) {
  std::unordered_map<mailbox_id, std::pair<queue_ptr, release_holders>> by_queue;
  const auto failed = failed_deliveries(c);
  for (std::size_t index = 0; index < c.holders.size(); ++index) {
    const auto& h = c.holders[index];
    if (!h.in_use || h.takes_replies()) continue;
    auto& entry = by_queue[port_key(*h.queue)];
    entry.first = h.queue;
    entry.second.holders.push_back(h.id);
    entry.second.failed.insert(entry.second.failed.end(), failed[index].begin(), failed[index].end());
    holders_.erase(h.id);
  }
  for (auto& [id, entry] : by_queue) port_of(*entry.first).post(std::move(entry.second));
  c.holders.clear();
  c.delivered = {};
  channels_.erase(c.incarnation);
  count_in_flight();
  const auto left = std::min(in_flight_, c.published.size());
  in_flight_counted_ = in_flight_ -= left;
  budget_.leave(left);
  c.published = {};
  look_for_room();
}

// --- consumers ----------------------------------------------------------------------------------------------------

std::int64_t queue_traffic::next_window() const noexcept {
  return std::clamp(window_all / static_cast<std::int64_t>(holders_.size() + 1), window_min, window_max);
}

std::uint32_t queue_traffic::add(channel_traffic& c, channel_holder made) {
  made.in_use = true;
  const auto free =
      std::find_if(c.holders.begin(), c.holders.end(), [](const channel_holder& h) { return !h.in_use; });
  const auto index = static_cast<std::uint32_t>(free - c.holders.begin());
  holders_.emplace(made.id, holder_position{&c, index});
  if (free == c.holders.end()) {
    c.holders.push_back(std::move(made));
  } else {
    *free = std::move(made);
  }
  return index;
}

void queue_traffic::remove(channel_traffic& c, std::uint32_t index) {
  holders_.erase(c.holders[index].id);
  c.holders[index] = {};
}

// --- deliveries ---------------------------------------------------------------------------------------------------

std::optional<std::size_t> queue_traffic::answer(channel_traffic& c, std::uint64_t tag, bool multiple,
                                                 outcome how) {
  std::size_t count = 0;
  if (!multiple || !comes_back(how)) [[likely]] {
    const bool known = c.delivered.answer(tag, multiple, [&](const delivery_ledger::entry& e) {
      ++count;
      answer(c, e, how);
    });
    return known ? std::optional{count} : std::nullopt;
  }
  // Deliveries come back consumer by consumer, in the order of their tags, as in RabbitMQ; those of one consumer in the
  // order in which they were delivered.
  std::vector<delivery_ledger::entry> back;
  const bool known =
      c.delivered.answer(tag, true, [&](const delivery_ledger::entry& e) { back.push_back(e); });
  if (!known) return std::nullopt;
  const auto tag_of = [&](const delivery_ledger::entry& e) -> const std::string& {
    return c.holders[e.holder].tag;
  };
  std::stable_sort(back.begin(), back.end(),
                   [&](const auto& a, const auto& b) { return tag_of(a) < tag_of(b); });
  for (const auto& e : back) answer(c, e, how);
  return back.size();
}

void queue_traffic::answer(channel_traffic& c, const delivery_ledger::entry& e, outcome how,
                           const modification_ptr& change) {
  auto& holder = c.holders[e.holder];
  --holder.held_count;
  if (holder.shares_limit && c.answered++ == 0) answering_.push_back(c.incarnation);
  append_answer(parcel_for(holder.queue).answers.answers, holder.id, e.at, how, change);
  remove_if_idle(c, e.holder);
}

void queue_traffic::return_unsent(const delivery& d) {
  const auto* to = find(d.to);
  if (to == nullptr) return;
  auto& holder = to->channel->holders[to->index];
  owe_credit(holder, d.message->footprint());
  ++holder.held_count;
  answer(*to->channel, {.holder = to->index, .at = d.at}, holder.flow ? outcome::unsent : outcome::released);
}

void queue_traffic::pause(channel_traffic& c, bool is_paused) {
  if (!std::exchange(c.is_paused, is_paused) || is_paused) return;
  for (const auto& one : c.holders) {
    if (one.in_use && one.is_owed_credit()) owed_.push_back(one.id);
  }
}

// --- sending ------------------------------------------------------------------------------------------------------

queue_traffic::parcel& queue_traffic::find_parcel(const queue_ptr& queue) {
  const auto [found, added] = parcel_index_.try_emplace(port_key(*queue).value, parcel_count_);
  if (!added) return parcels_[found->second];
  if (parcel_count_ == parcels_.size()) parcels_.emplace_back();
  auto& p = parcels_[parcel_count_++];
  p.queue = queue;
  return p;
}

// Calls are independent of each other. A client whose order outlasts its connection has set a stamp with a position.
envelope_ptr stamped_for(const queue_definition& actor, std::uint64_t sender, const envelope_ptr& message) {
  const auto properties = message->properties();
  if (sender == 0 || !reply_to_of(properties).value_or("").empty() || stamp_of(properties).position != 0 ||
      is_internal_actor(actor.name))
    return message;
  return with_stamp(message, {.sender = sender});
}

// All messages for one actor share a parcel, so that they keep their order across subscriptions.
void queue_traffic::publish_to_actor(const queue_ptr& queue, const envelope_ptr& message, publisher_id from,
                                     std::uint64_t number) {
  if (!queue->is_subscription) return parcel_for(queue).publishes.messages.push_back({message, from, number});
  const auto& to = *port_of(*queue).subscriber;
  parcel_for(to.mailbox).publishes.messages.push_back({to.convert(*message), from, number});
}

void queue_traffic::drop_gathered() noexcept {
  parcels_.clear();
  parcel_count_ = turns_gathered_ = 0;
  parcel_index_.clear();
  answering_.clear();
}

void queue_traffic::leave_budget() {
  count_in_flight();
  budget_.leave(std::exchange(in_flight_, 0));
  in_flight_counted_ = 0;
}

void queue_traffic::send() {
  if (parcel_count_ == 0) return;
  const woken_together queues;
  const auto write_delay = write_delay_for(parcel_count_, std::exchange(backlog_, 0));
  std::vector<proxied_message> for_others;
  const auto post = [&](queue_port& queue, auto& message) {
    if (!queue.is_proxy()) return queue.post(std::exchange(message, {}));
    for_others.push_back({queue.shared_from_this(), std::exchange(message, {})});
  };
  for (std::size_t i = 0; i < parcel_count_; ++i) {
    auto& p = parcels_[i];
    auto& queue = port_of(*p.queue);
    if (!p.publishes.messages.empty()) {
      p.publishes.from = self_;
      p.publishes.by = client_;
      p.publishes.write_delay_max = write_delay;
      post(queue, p.publishes);
    }
    if (!p.answers.empty()) post(queue, p.answers);
    p.queue.reset();
  }
  if (!for_others.empty()) {
    auto& others = *for_others.front().to->origin->node.others;
    others.forward(std::move(for_others));
  }
  parcel_count_ = turns_gathered_ = 0;
  parcel_index_.clear();
  // The limits hear of the answers behind the queues, which are the first that may use the room.
  for (const auto incarnation : std::exchange(answering_, {})) {
    const auto found = channels_.find(incarnation);
    if (found == channels_.end()) continue;
    auto& c = *found->second;
    if (c.limit != nullptr) c.limit->on_answered(std::exchange(c.answered, 0));
  }
}

}  // namespace posthorn::gateway
