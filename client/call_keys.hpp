// Makes the keys and numbers by which an actor recognizes a repeated call: see docs/internals/worker-protocol.md.
//
// Threads   a plain value.
#pragma once

#include "durable/workers/protocol/item.hpp"

#include <set>
#include <unordered_map>

namespace posthorn::workers {

class call_keys {
public:
  // No other client may have the same prefix.
  explicit call_keys(std::string prefix) : prefix_{std::move(prefix)} {}

  [[nodiscard]] std::string next_name() { return prefix_ + std::to_string(name_count_++); }
  // Adds the fields that make a request or a send happen once.
  void mark(item& call, bool has_time_limit);
  // Names the sender of a send that has a key, so that it keeps its place among the client's other sends.
  void mark_keyed(item& call);
  void on_ended(const item& call);
  // A copy of a repeated call may arrive after its reply, so no later call may declare that it has ended.
  void on_repeated(const item& call);

private:
  struct numbering {
    std::string name{};
    std::int64_t last = 0;
  };

  void add_to_session(item& call);
  void add_sender(item& call);
  [[nodiscard]] numbering& sender_to(const item& call);
  [[nodiscard]] bool is_in_session(const item& call) const;

  std::string prefix_;
  std::uint64_t name_count_ = 0;
  numbering session_;  // Its name is empty if the next request begins a new one.
  std::set<std::int64_t> open_;
  std::unordered_map<std::string, numbering> recent_senders_, older_senders_;  // by receiver
};

}  // namespace posthorn::workers
