// Hears all that the clients do and see, and checks it against the promises of docs/operating/cluster.md.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/simulator/world.hpp"

namespace posthorn::cluster::simulated {

// Each of these is a queue. What `work` rejects goes to `dead`; publishes for `turns` go to an actor, which sends them on. The
// consumers of `casual` need not acknowledge, and `plain` has one replica.
enum class target : std::uint8_t { work, dead, single, bounded, mirrored, stream, turns, casual, plain };
inline constexpr std::array<std::string_view, 9> target_names{
    "work", "dead", "single", "bounded", "mirrored", "stream", "turns", "casual", "plain"};
inline std::string name_of(target which) {
  return std::string{target_names[static_cast<std::size_t>(which)]};
}

// The actor counts such a message by a reminder, and so out of order.
inline bool is_put_off(std::uint64_t id) { return id % 4 == 0; }

// A consumer, or a channel that fetches.
struct taker {
  process& on;
  target from{};
  consumer_id id{};
  bool acknowledges = true, fetches = false;
  std::shared_ptr<queue_port> port{};  // it keeps this one when its queue gets replicas
  bool is_open = true, cancels = false;
  // These are the ids of its messages; after a cut it may have one twice.
  std::multimap<sequence, std::uint64_t> held{};
  std::map<sequence, ms> got_at{};
  ms closed_at{-1};
  sequence last{};  // it got this one last, of those that came without a mark
  ms served_at{0};  // it got its latest delivery then
};

class ledger {
public:
  explicit ledger(world& all) : all_{all} {}

  std::map<target, group_id> groups;
  bool is_plain_wiped = false;
  bool allows_refusals = false;  // A slow failover may outlast the patience of a connected node.
  std::vector<const taker*> takers;
  // While this is set, a connected client waits no longer for a confirm, or for the message from the stream.
  std::optional<ms> pause_max;

  // Gives the id of the new message.
  std::uint64_t on_publish(process& by, target to);
  void on_settled(std::uint64_t id, bool is_refused);
  void on_delivery(taker& to, const delivery& what);
  void on_answer(taker& by, sequence at, outcome how);
  // The queue has said that this answer is durable.
  void on_erased(target from, std::uint64_t id);
  // Trouble of its node since that time is a reason.
  void on_cancelled(const taker& who, const std::string& why, ms since);
  // Checks the promises that name a time.
  void watch();
  // Names something that has not arrived yet. Empty: everything has.
  [[nodiscard]] std::string missing() const;
  void check_order();
  [[nodiscard]] sequence stream_end() const;
  [[nodiscard]] std::uint64_t next_id() const { return published_.size(); }
  [[nodiscard]] bool is_confirmed_and_delivered(std::uint64_t id) const {
    const auto book = books_.find(published_.at(id).to);
    return published_[id].is_confirmed && book != books_.end() && book->second.entries.contains(id);
  }
  [[nodiscard]] std::size_t unsettled_count() const { return unsettled_.size(); }

private:
  struct published {
    process* by = nullptr;
    target to{};
    ms at{0};
    bool is_confirmed = false, must_not_come = false, was_rejected = false, was_acknowledged = false;
  };
  struct holding {
    const taker* by = nullptr;
    ms since{0};
    std::optional<ms> answered_at{};
  };
  // A message, as it stands in one queue.
  struct entry {
    sequence at{};
    std::uint64_t turn = 0;
    std::vector<holding> holdings{};  // those that were given back are left out
    bool was_out = false, is_answered = false, is_erased = false;
  };
  struct queue_book {
    std::map<std::uint64_t, entry> entries;
    std::map<sequence, std::uint64_t> ids;
  };

  void demand(bool holds, const char* promise, target in, std::uint64_t id);
  [[nodiscard]] bool is_excused(const process& who, ms since) const;
  [[nodiscard]] bool may_be_missing(const published& one) const;
  [[nodiscard]] bool may_be_overtaken(std::uint64_t id) const;
  void check_hand_out(taker& to, const delivery& what, std::uint64_t id);

  world& all_;
  std::vector<published> published_;  // by id
  std::set<std::uint64_t> unsettled_;
  std::map<target, queue_book> books_;
  std::vector<ms> quiet_times_;  // at each of these, nothing had been wrong for a while
  const taker* active_ = nullptr;
};

}  // namespace posthorn::cluster::simulated
