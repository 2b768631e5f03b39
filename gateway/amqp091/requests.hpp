// The requests of a client that wait for an answer of a queue or of the virtual host.
//
// Order     A client sees its own requests take effect, and answered, in the order in which it sent them, whatever their
//           channels. Most requests are answered by another actor. What comes behind one waits for its answer, with all
//           input behind it, unless both are of one of these kinds:
//             of the topology  declare, bind, unbind, and delete of an exchange: the vhost takes them in order.
//             of a queue       delete without condition, purge, passive declare: each goes to its queue's actor, which
//                              takes those of its own in order, and no queue's answer depends on another queue. Behind
//                              a delete nothing more may go to the same queue, as the delete goes on to the vhost.
//           So pipelined requests share commits: 1,000 deletes cost a few, not 1,000. The kinds do not mix: a declare
//           could overtake a delete of the same name, which comes to the vhost by way of its queue, and a bind could meet
//           an exchange that should have gone with its last queue. What the connection answers itself waits as well: that a
//           queue is not there, or is somebody else's, is said behind the answers that come first.
//           A refusal closes the channel, and what its client sent behind must have no effect. A delete with a condition
//           is refused in the course of things, so it stands alone. The requests of a queue above are refused only when
//           another client deletes the queue at that moment, or the disk is full, and a request of the topology by what
//           the client asks for: then those that were on their way behind it have taken effect.
// Threads   a plain value, of one connection's thread.
// Limits    `is_full` from `requests_max` on: the caller asks no more then.
#pragma once

#include "broker/messages.hpp"
#include "gateway/amqp091/methods.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>

namespace posthorn::amqp091 {

// The kind of a request decides which others may follow before it is answered: see "Order".
enum class request_kind : std::uint8_t { alone, of_topology, of_queue };

// An answer that the client waits for, and what it becomes.
struct request {
  request_token token = 0;  // one more than that of the request before
  std::uint16_t channel = 0;
  method_id about;
  bool no_wait = false;
  request_kind kind = request_kind::alone;
  std::string name;                    // queue or consumer tag
  mailbox_id deletes{};                // the queue that goes with it
  std::uint32_t holder = 0;            // index in the channel
  std::optional<reply> answered = {};  // the answer, which waits for those of the requests before
};

class request_queue {
public:
  [[nodiscard]] bool empty() const noexcept { return waiting_.empty(); }
  [[nodiscard]] bool is_full() const noexcept { return waiting_.size() >= requests_max; }
  // Whether a request of this kind need not wait for those that were not answered.
  [[nodiscard]] bool may_follow(request_kind kind) const noexcept {
    return count_of(kind) == waiting_.size();
  }

  request& add(std::uint16_t channel, method_id about, bool no_wait, request_kind kind) {
    auto& made = waiting_.emplace_back();
    made.token = new_token();
    made.channel = channel;
    made.about = about;
    made.no_wait = no_wait;
    made.kind = kind;
    ++counts_[static_cast<std::size_t>(kind)];
    return made;
  }
  [[nodiscard]] request& last() noexcept { return waiting_.back(); }
  [[nodiscard]] request_token last_token() const noexcept { return last_token_; }
  // A token for a question that the client did not ask.
  [[nodiscard]] request_token new_token() noexcept { return ++last_token_; }

  void set_deletes(request& by, mailbox_id queue) {
    by.deletes = queue;
    deleting_.insert(queue);
  }
  // Some request that was not answered deletes it.
  [[nodiscard]] bool is_deleting(mailbox_id queue) const { return deleting_.contains(queue); }

  // Null: nobody waits for it.
  [[nodiscard]] request* find(request_token token) noexcept {
    if (waiting_.empty()) return nullptr;
    const auto index = token - waiting_.front().token;
    return index < waiting_.size() ? &waiting_[index] : nullptr;
  }
  void set_answer(request& of, reply answer) {
    if (of.deletes != mailbox_id{}) deleting_.erase(of.deletes);
    of.answered = std::move(answer);
  }
  // The first request, if it was answered; null: it waits. The caller passes the answer on, and then calls `pop`.
  [[nodiscard]] request* first_answered() noexcept {
    return !waiting_.empty() && waiting_.front().answered ? &waiting_.front() : nullptr;
  }
  void pop() {
    --counts_[static_cast<std::size_t>(waiting_.front().kind)];
    waiting_.pop_front();
  }

private:
  // They take about 300 bytes each, here and where they are answered.
  static constexpr std::size_t requests_max = 4096;

  [[nodiscard]] std::size_t count_of(request_kind kind) const noexcept {
    return counts_[static_cast<std::size_t>(kind)];
  }

  std::deque<request> waiting_;  // answered in this order
  request_token last_token_ = 0;
  std::size_t counts_[3] = {};               // by kind
  std::unordered_set<mailbox_id> deleting_;  // queues that a request of these deletes
};

}  // namespace posthorn::amqp091
