// A transaction holds all publishes and answers of a channel since its last commit or rollback [amqp 27].
//
//   gathering --begin_commit--> publishing --end_publishing--> settling --settle--> answering --end_answering--> writing
//       ^---rollback                                                                                                |
//       ^----------------------------------------take_verdict-------------------------------------------------------'
//
// A publish is routed when it comes, and waits here with its queues; the answer to deliveries waits here, too, while the
// deliveries are set aside in the channel's ledger. A commit first collects the work that the transaction manager makes
// atomic (running_commit.hpp). The steps above follow its decision, and hand out the rest.
//
// Limits    `size` gives the memory of the publishes, which its owner limits. Answers take no more than the deliveries.
// Threads   a plain value, of one connection.
#pragma once

#include "broker/messages.hpp"
#include "gateway/core/ledgers.hpp"
#include "gateway/core/reply_to.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::gateway {

class transaction {
public:
  enum class step : std::uint8_t { gathering, publishing, settling, answering, writing };

  struct publish {
    envelope_ptr message;
    std::vector<queue_ptr> queues;  // none: it is returned if it is mandatory
    reply_route replies;
    std::shared_ptr<exchange_stats> figures;
    bool mandatory = false;
    bool had_lease = true;         // the node's metadata was current when the message was routed
    bool is_marked = false;        // The message tracer has seen it.
    bool is_kept = false;          // It has no queue, and the transaction manager keeps it.
    std::size_t atomic_count = 0;  // This many of the first queues get it from the transaction manager.
    std::size_t counted_size = 0;  // It had this size when it was added.
    std::uint64_t sender = 0;      // of its channel

    // The memory that it takes, in bytes.
    [[nodiscard]] std::size_t size() const noexcept;
  };
  struct answer {
    tag_range which;
    outcome how = outcome::acknowledged;
    modification_ptr change{};

    // The memory that its modification takes, in bytes.
    [[nodiscard]] std::size_t size() const noexcept {
      return change ? sizeof(modification) + change->annotations.size() : 0;
    }
    friend bool operator==(const answer&, const answer&) = default;
  };

  [[nodiscard]] step at() const noexcept { return step_; }

  // --- gathering ---
  void add(publish next);
  void add(answer next);
  // The memory of the publishes and modifications that were not handed out yet, in bytes.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  // Publishes and answers that it holds.
  [[nodiscard]] std::size_t publish_count() const noexcept { return publishes_.size(); }
  [[nodiscard]] std::size_t answer_count() const noexcept { return answers_.size(); }
  // Returns null unless it holds one publish and nothing else.
  [[nodiscard]] const publish* only_publish() const noexcept {
    return publishes_.size() == 1 && answers_.empty() ? &publishes_.front() : nullptr;
  }
  // Its age counts from the first call of `begin`, in milliseconds.
  [[nodiscard]] bool has_begun() const noexcept { return began_at_.has_value(); }
  void begin(std::int64_t now) noexcept { began_at_ = began_at_.value_or(now); }
  [[nodiscard]] std::int64_t age(std::int64_t now) const noexcept { return now - began_at_.value_or(now); }
  // Drops the publishes and modifications. The deliveries stay aside, and a commit must fail.
  void expire();
  [[nodiscard]] bool is_expired() const noexcept { return is_expired_; }
  // Forgets everything.
  void rollback();
  // The channel's publishes before this commit have numbers up to `last_before`.
  void begin_commit(std::uint64_t last_before);

  // --- before the first publish is handed out ---
  // These return each publish or answer once, without removing it, and then null.
  [[nodiscard]] publish* collect_publish() noexcept {
    return collected_publishes_ < publishes_.size() ? &publishes_[collected_publishes_++] : nullptr;
  }
  [[nodiscard]] const answer* collect_answer() noexcept {
    return collected_answers_ < answers_.size() ? &answers_[collected_answers_++] : nullptr;
  }
  // The atomic work is committed, so `refuse` has no effect any more.
  void on_decided() noexcept { is_decided_ = true; }

  // --- publishing ---
  // Gives the publishes in their order; nothing after the last.
  [[nodiscard]] std::optional<publish> next_publish();
  // All were handed out; the last one has this number.
  void end_publishing(std::uint64_t last);

  // --- from publishing on ---
  // The channel's publishes up to `answered` are settled. Of those since the last call, `rejected` were refused, in order.
  void settle(std::uint64_t answered, std::span<const std::uint64_t> rejected);

  // --- answering ---
  [[nodiscard]] std::optional<answer> next_answer();
  // This queue was given answers that it has to write.
  void wait_for(const queue_ptr& queue) { written_by_.try_emplace(queue->id, queue); }
  // All were handed out. Calls `ask(queue)` for each queue that has to say when it has written them.
  template <class Ask>
  void end_answering(Ask&& ask) {
    step_ = step::writing;
    unwritten_ = written_by_.size();
    for (const auto& [id, queue] : written_by_) ask(queue);
    written_by_.clear();
  }

  // --- writing ---
  // One of these queues has written its part.
  void on_written() {
    if (unwritten_ != 0) --unwritten_;
  }
  // A part of it has not taken effect for certain, because a queue's node is down.
  void refuse() noexcept { refused_ = refused_ || !is_decided_; }
  [[nodiscard]] bool is_refused() const noexcept { return refused_; }
  [[nodiscard]] bool is_written() const noexcept { return step_ == step::writing && unwritten_ == 0; }
  // How the commit ended; nothing: it has not. From then on the transaction gathers again.
  enum class verdict : std::uint8_t { complete, partial };
  [[nodiscard]] std::optional<verdict> take_verdict();

private:
  step step_ = step::gathering;
  std::deque<publish> publishes_;
  std::vector<answer> answers_;
  std::size_t size_ = 0;
  std::optional<std::int64_t> began_at_;
  bool is_expired_ = false;

  // of the commit
  std::uint64_t before_ = 0, last_ = 0;
  bool refused_ = false, is_decided_ = false;
  std::size_t collected_publishes_ = 0, collected_answers_ = 0;
  std::size_t next_ = 0;  // of the answers
  std::unordered_map<mailbox_id, queue_ptr> written_by_;
  std::size_t unwritten_ = 0;
};

struct session_channel;

// The part of a transaction that belongs to one channel.
struct transaction_share {
  transaction* tx = nullptr;
  session_channel* channel = nullptr;
};

struct commit_report {
  enum class status : std::uint8_t {
    committed,
    aborted,  // Nothing has taken effect.
    unknown,  // The atomic work takes effect as a whole or not at all.
    partial,  // A target outside of the atomic work has rejected its part.
  };
  status is = status::committed;
  std::string why{};
  bool is_over_limit = false;        // A limit of transactions has aborted it, and not a queue.
  bool has_applied_answers = false;  // Otherwise its deliveries are outstanding again.

  // Describes a failure for the client.
  [[nodiscard]] std::string text() const;
};
using commit_handler = std::function<void(const commit_report&)>;

}  // namespace posthorn::gateway
