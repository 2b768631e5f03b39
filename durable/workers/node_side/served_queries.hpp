// The tasks of one actor that only read its state: queries, and the values of its indexes.
//
// Threads   the actor's.
// Limits    each open task has a copy of the state, so only `open_max` are open. The publish budget bounds the others.
#pragma once

#include "durable/workers/node_side/task_channel.hpp"

#include <list>
#include <map>

namespace posthorn::workers {

class served_queries {
public:
  struct query {
    std::uint64_t number = 0;
    envelope_ptr message{};  // null for the indexes
    std::int64_t asked_at = 0;
    unsigned losses = 0;
    item result{};  // its verdict is "done", unless there is a failure
    std::string failure{};
    std::shared_ptr<const actor_state> candidate{};  // The worker checks it, in place of the actor's state.
    bool is_unanswered = false;                      // No worker has taken it.
    bool has_timed_out = false;
  };

  explicit served_queries(task_channel& channel) : channel_{channel} {}

  // Returns its number. It needs `start_waiting`.
  std::uint64_t add(envelope_ptr message);
  void add_check(std::shared_ptr<const actor_state> candidate);
  void start_waiting();
  // Without a reason, they fail because no worker has answered.
  void fail_waiting(const std::string& why);
  [[nodiscard]] bool has_waiting() const noexcept { return !waiting_.empty(); }
  [[nodiscard]] bool is_open(grant_id grant) const { return open_.contains(grant); }
  // Returns false if the event is about another task.
  bool on_event(task_event& event);
  [[nodiscard]] std::optional<query> take_ended();
  // The open ones wait again.
  void restart();
  void clear();
  [[nodiscard]] bool has_open() const noexcept { return !open_.empty(); }
  [[nodiscard]] bool empty() const noexcept { return open_.empty() && waiting_.empty() && ended_.empty(); }

private:
  static constexpr std::size_t open_max = 64;

  // Returns false if the query has to run again.
  [[nodiscard]] bool settle(query& one, task_event& event);
  void fail_without_answer(query& one) const;

  task_channel& channel_;
  std::uint64_t last_number_ = 0;
  std::list<query> waiting_, ended_;
  std::map<grant_id, query> open_;
};

}  // namespace posthorn::workers
