// The traffic between one client and queues, in both directions.
//
//   to queues    publishes, answers to deliveries, and credit: gathered for each queue, and sent as one message when
//                somebody says `send`
//   from queues  settlements of publishes; deliveries, which are held until the client answers them
//
// It knows neither a socket nor the methods of AMQP, and needs no connection: whoever speaks for a client of queues can use
// it. A queue whose actor was restarted needs nothing from here: its port keeps what was sent, and hands it to the successor.
//
// Ownership   a channel's part (`channel_traffic`) is owned by the channel, and known here from `open` to `close`.
// Threads     plain values, of one connection's thread.
// Limits      `in_flight_max` bytes of publishes that are not settled, and one large one: the caller takes no more while `is_full`.
//             Deliveries: a queue sends a consumer no more than the credit that it was granted.
#pragma once

#include "broker/messages.hpp"
#include "broker/queues/clients/channel_limit.hpp"
#include "broker/queues/clients/publish_budget.hpp"
#include "broker/queues/queue.hpp"
#include "gateway/core/consumer_credit.hpp"
#include "gateway/core/ledgers.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn::gateway {

// A queue that becomes replicated keeps its id, and has two ports for a while. This key tells them apart.
[[nodiscard]] inline mailbox_id port_key(const queue_definition& queue) noexcept {
  return {queue.id.value | std::uint64_t{queue.group != group_id{}} << 63U};
}

// Returns the message as this actor gets it from a channel with this `sender`.
[[nodiscard]] envelope_ptr stamped_for(const queue_definition& actor, std::uint64_t sender,
                                       const envelope_ptr& message);

// Adds the answer to one delivery. It extends the last answer if that is of the same kind.
inline void append_answer(std::vector<held_answer>& answers, consumer_id holder, sequence at, outcome how,
                          const modification_ptr& change) {
  if (answers.empty() || answers.back().holder != holder || answers.back().how != how ||
      answers.back().change != change) {
    answers.push_back({holder, how, {}, change});
  }
  auto& which = answers.back().which;
  if (!which.empty() && which.back().last.value + 1 == at.value) {
    which.back().last = at;
  } else {
    which.push_back({at, at});
  }
}

// The state of a consumer that uses message credit: broker_session_credit.cpp.
struct credit_flow {
  consumer_credit credit;
  bool is_started = false;    // Its queue has accepted it.
  bool is_scheduled = false;  // Its grant is sent at the end of the event.
  // The client does not acknowledge, so the session does. Until then, a delivery beyond the credit can be requeued.
  bool is_acked_by_session = false;
  // Deliveries of streams, browsers and direct replies cannot be requeued, and wait here. Byte credit limits them.
  bool gets_copies = false, is_sending_waiting = false;
  ring<delivery> waiting;
  std::optional<bool> is_active;
};

// A consumer, or all that a channel fetched from one queue with basic.get.
struct channel_holder {
  consumer_id id{};
  std::string tag;  // of a consumer; empty for a fetcher
  queue_ptr queue;
  bool no_ack = false;
  bool consuming = false;
  bool cancels = false;     // the client has asked for its end, and hears of it by `basic.cancel-ok` alone
  bool is_revoked = false;  // its user may no longer read the queue, and the queue was asked to cancel it
  bool in_use = false;
  bool is_lost = false;  // its queue's node was down: what it holds went back, whatever the client answers
  bool counts = false;   // its queue is a quorum queue, which says how often a message came back [amqp 48]
  bool tells_offsets = false;  // its queue is a stream [amqp 55]
  bool shares_limit = false;   // what it holds counts in the limit of its channel [amqp 44]
  bool exclusive = false;
  bool is_unchecked = false;  // its user's permissions do not apply to it
  std::uint16_t prefetch = 0;
  std::string arguments;  // of a consumer: a field table, encoded without its length
  std::uint32_t held_count = 0;
  std::int64_t window = 0;            // bytes that may be on their way to the socket
  std::int64_t credit_owed = 0;       // bytes that were handed to the socket, and not granted again yet
  std::shared_ptr<credit_flow> flow;  // Null unless it uses message credit.

  // It waits for direct replies [amqp 56]: its queue is the pseudo queue, which has no port.
  [[nodiscard]] bool takes_replies() const noexcept { return queue->port == nullptr; }
  // The credit that it is owed is worth a message to the queue.
  [[nodiscard]] bool is_owed_credit() const noexcept { return credit_owed > 0 && credit_owed >= window / 4; }
};

// One channel's publishes that are not settled, its consumers, and the deliveries that they hold.
struct channel_traffic {
  std::uint16_t incarnation = 0;  // tells publishers apart when a channel's number is used again
  std::uint64_t sender = 0;  // Its messages to actors get this stamp, unless it is 0: see sender_stamp.hpp.
  publish_ledger published;
  delivery_ledger delivered;
  std::vector<channel_holder> holders;  // the index is what the ledger of deliveries knows
  // All consumers of classic queues share this limit. Null: there never was one.
  std::shared_ptr<channel_limit> limit;
  std::uint64_t answered = 0;  // deliveries that count in the limit, which has not heard of the answers yet
  bool is_paused = false;      // Its consumers get no byte credit.
  // At its end, all unanswered deliveries count as failed, and not only the oldest of each consumer.
  bool blames_prefetched = false;
};

class queue_traffic {
public:
  struct holder_position {
    channel_traffic* channel = nullptr;
    std::uint32_t index = 0;  // among the channel's holders
  };

  // Queues send their answers to `self`. In `publishes`, the node's budget, the client's publishes count until they are
  // settled.
  queue_traffic(connection_id client, connection_actor self, publish_budget& publishes)
      : client_{client}, self_{std::move(self)}, budget_{publishes} {}

  // A client may start without an actor, and name it before the first `send` that has something to send.
  [[nodiscard]] bool needs_actor() const noexcept { return !self_ && parcel_count_ != 0; }
  void set_actor(connection_actor self) { self_ = std::move(self); }

  // --- channels ---

  void open(channel_traffic& c);
  // The deliveries that the channel holds go back to their queues at once [amqp 51], its consumers end, and nobody waits for
  // its publishes any more. The caller has sent everything that was gathered.
  void close(channel_traffic& c);

  // --- publishes ---

  // Gathers a message for its queues, and gives its number in the channel's ledger. A message without queues is settled.
  std::uint64_t publish(channel_traffic& c, const envelope_ptr& message,
                        const std::vector<queue_ptr>& queues) {
    auto size = message->footprint() + publish_budget::message_cost;
    for (const auto& queue : queues)
      size += queue->of_actor ? publish_budget::actor_cost : publish_budget::place_cost;
    const auto number = c.published.enter(static_cast<std::uint32_t>(queues.size()), size);
    if (queues.empty()) return number;
    in_flight_ += size;
    // Four copies of a message cost about as much as one more publish.
    backlog_ = std::max(backlog_, (number - c.published.answered()) * (1 + queues.size() / 4));
    large_size_ = size > in_flight_max / 2 ? size : 0;
    if (in_flight_ > in_flight_max + large_size_) is_full_ = true;
    const publisher_id from{(client_.value << 16) | c.incarnation};
    envelope_ptr for_actors;
    for (const auto& queue : queues) {
      if (queue->of_actor || queue->is_subscription) [[unlikely]] {
        if (!for_actors) for_actors = stamped_for(*queue, c.sender, message);
        publish_to_actor(queue, for_actors, from, number);
      } else {
        parcel_for(queue).publishes.messages.push_back({message, from, number});
      }
    }
    return number;
  }
  // Returns null if the publisher's channel is closed.
  [[nodiscard]] channel_traffic* channel_of(publisher_id publisher) const {
    const auto found = channels_.find(static_cast<std::uint16_t>(publisher.value & 0xffff));
    return found == channels_.end() ? nullptr : found->second;
  }
  // Queues have settled publishes. Calls `on_progress(channel, count)` for each settlement.
  template <class OnProgress>
  void settle(const settled& message, OnProgress&& on_progress) {
    for (const auto& s : message.settlements) {
      auto* const found = channel_of(s.by);
      if (found == nullptr) continue;  // the channel is closed, and its bytes were taken off then
      auto& c = *found;
      in_flight_ -= std::min(in_flight_, c.published.settle(s.first, s.last, s.rejected));
      on_progress(c, s.last - s.first + 1);
    }
    look_for_room();
  }
  // True from when more than `in_flight_max` is on its way until half of that is settled.
  [[nodiscard]] bool is_full() const noexcept { return is_full_; }
  [[nodiscard]] bool is_half_full() const noexcept { return in_flight_ > in_flight_max / 2; }
  // Bytes of publishes that some queue has not settled.
  [[nodiscard]] std::size_t in_flight() const noexcept { return in_flight_; }
  // Tells the node's budget what has changed: once for a chunk of input, not for each message.
  void count_in_flight() {
    const auto change = static_cast<std::int64_t>(in_flight_) - static_cast<std::int64_t>(in_flight_counted_);
    if (change == 0) return;
    in_flight_counted_ = in_flight_;
    budget_.count(change);
  }

  // --- consumers ---

  // Bytes that may be on their way to the next consumer's socket.
  [[nodiscard]] std::int64_t next_window() const noexcept;
  // Gives its index among the channel's holders.
  std::uint32_t add(channel_traffic& c, channel_holder made);
  void remove(channel_traffic& c, std::uint32_t index);
  // A holder that neither consumes nor holds anything is removed.
  void remove_if_idle(channel_traffic& c, std::uint32_t index) {
    const auto& h = c.holders[index];
    if (h.in_use && !h.consuming && h.held_count == 0) remove(c, index);
  }
  // Null: there is none, or its channel is closed.
  [[nodiscard]] const holder_position* find(consumer_id id) const {
    const auto found = holders_.find(id);
    return found == holders_.end() ? nullptr : &found->second;
  }

  // --- deliveries ---

  // Gives the delivery's tag.
  static std::uint64_t enter_delivery(channel_traffic& c, std::uint32_t index, const delivery& d) {
    auto& holder = c.holders[index];
    if (holder.no_ack) return c.delivered.pass();
    ++holder.held_count;
    return c.delivered.enter(index, d.at);
  }
  // Gathers the client's answer to one delivery or, with `multiple`, to all up to it. Gives their count; nothing if the client
  // may not answer this tag [amqp 41].
  [[nodiscard]] std::optional<std::size_t> answer(channel_traffic& c, std::uint64_t tag, bool multiple,
                                                  outcome how);
  // Gathers the answer to a delivery that has left the ledger.
  void answer(channel_traffic& c, const delivery_ledger::entry& e, outcome how,
              const modification_ptr& change = {});
  // Gathers the return of a delivery that the client has not got, and of its credit.
  void return_unsent(const delivery& d);
  void grant(const queue_ptr& queue, const message_grant& what) {
    parcel_for(queue).answers.message_grants.push_back(what);
  }
  void pause(channel_traffic& c, bool is_paused);

  // So many bytes for this consumer were handed to the socket.
  void owe_credit(channel_holder& holder, std::size_t bytes) {
    const bool was_owed = holder.is_owed_credit();
    holder.credit_owed += static_cast<std::int64_t>(bytes);
    if (!was_owed && holder.is_owed_credit()) owed_.push_back(holder.id);
  }
  [[nodiscard]] bool owes_credit() const noexcept { return !owed_.empty(); }
  // All that was handed to the socket has left: as much may follow. Calls `grant_reply(channel, bytes)` for a consumer of
  // direct replies, which has no queue.
  template <class GrantReply>
  void grant_credit(GrantReply&& grant_reply) {
    for (const auto id : owed_) {
      const auto* found = find(id);
      if (found == nullptr || found->channel->is_paused) continue;
      auto& holder = found->channel->holders[found->index];
      const auto bytes = std::exchange(holder.credit_owed, 0);
      if (holder.takes_replies()) [[unlikely]] {
        grant_reply(*found->channel, bytes);
      } else {
        parcel_for(holder.queue).answers.grants.push_back({id, bytes});
      }
    }
    owed_.clear();
  }

  // --- sending ---

  // Sends all that was gathered.
  void send();
  // Discards all that was gathered.
  void drop_gathered() noexcept;
  // Returns to the node's budget what the publishes of channels that could not be closed still take of it.
  void leave_budget();
  // Whether sending costs little beside the time in which this was gathered. Asked once after each part of a chunk of input
  // that is taken in several turns.
  [[nodiscard]] bool is_worth_sending() noexcept {
    return parcel_count_ <= parcels_per_turn * ++turns_gathered_;
  }

private:
  // A parcel holds all that was gathered for one queue.
  struct parcel {
    queue_ptr queue;
    publish_batch publishes;
    answer_held answers;
  };

  // Beyond it, no more is taken until half of it is settled.
  static constexpr std::size_t in_flight_max = std::size_t{16} << 20;
  // A parcel takes about a microsecond to send, however full it is. While a chunk is taken in turns, parcels are sent when
  // that takes an eighth of the time in which they were filled: sent after each turn, those of a fan-out to 1,000 queues
  // would hold thirty messages instead of hundreds, and cost half of the throughput.
  static constexpr std::size_t parcels_per_turn = 128;

  parcel& parcel_for(const queue_ptr& queue) {
    if (parcel_count_ != 0 && port_key(*parcels_[parcel_count_ - 1].queue) == port_key(*queue))
      return parcels_[parcel_count_ - 1];
    return find_parcel(queue);
  }
  parcel& find_parcel(const queue_ptr& queue);
  void publish_to_actor(const queue_ptr& queue, const envelope_ptr& message, publisher_id from,
                        std::uint64_t number);
  void look_for_room() noexcept {
    if (is_full_ && in_flight_ <= in_flight_max / 2 + large_size_) is_full_ = false;
  }

  // fixed after start
  const connection_id client_;
  connection_actor self_;
  publish_budget& budget_;

  std::unordered_map<std::uint16_t, channel_traffic*> channels_;  // by incarnation
  std::uint16_t last_incarnation_ = 0;
  std::unordered_map<consumer_id, holder_position> holders_;
  std::vector<consumer_id> owed_;  // consumers that are owed credit
  // The limits of these incarnations of channels have not heard of all answers.
  std::vector<std::uint16_t> answering_;

  std::vector<parcel> parcels_;  // the first `parcel_count_` are filled; the others keep their memory
  std::size_t parcel_count_ = 0;
  boost::unordered_flat_map<std::uint64_t, std::size_t> parcel_index_;  // by `port_key`
  std::size_t turns_gathered_ = 0;                                      // since parcels were sent

  std::size_t in_flight_ = 0;          // bytes of publishes that some queue has not settled
  std::size_t in_flight_counted_ = 0;  // the part of them that the node's budget knows
  // The last publish does not count if it would fill the room alone, so that the next one is read while it is written.
  std::size_t large_size_ = 0;
  bool is_full_ = false;
  std::uint64_t backlog_ = 0;  // the most unconfirmed publishes that a channel had since the last `send`
};

}  // namespace posthorn::gateway
