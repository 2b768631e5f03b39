// The connections of an HTTP server. Each counts against the limit of one pool, which its latest request
// decides. So calls cannot use up the connections of other requests, nor the reverse.
//
// Threads   any.
#pragma once

#include "net/http/server.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::http {

class session;

enum class connection_pool : std::uint8_t {
  undecided,  // It has sent no request yet, or a call that was rejected.
  calls,
  regular,
  reserve,  // It came beyond `connections_max`, and only a probe is served.
  evicted,  // It is about to close, and no longer counts.
};

class connection_table {
public:
  // The arguments outlive the table.
  connection_table(const server_limits& limits, const refusal_log& log, call_stats& stats);

  // Adds or moves a connection, and evicts an idle one if the pool is full. Returns the pool that it is in now:
  // if none was idle, that is `reserve` instead of `regular`, and `undecided` instead of `calls`.
  connection_pool enter(session& who, connection_pool wanted);
  void remove(session& who);
  [[nodiscard]] std::vector<std::shared_ptr<session>> all();

private:
  using clock = std::chrono::steady_clock;
  using members = std::list<session*>;
  struct slot {
    connection_pool pool;
    members::iterator at;
  };

  [[nodiscard]] members& of(connection_pool pool) { return pools_.at(static_cast<std::size_t>(pool)); }
  [[nodiscard]] bool is_full(connection_pool pool);
  // Returns null if no connection of this pool may be evicted.
  [[nodiscard]] session* victim_in(connection_pool pool);
  void put(session& who, connection_pool pool);
  // Returns an empty string if the log has had this warning within a minute.
  [[nodiscard]] std::string warning_about(connection_pool pool);

  const server_limits& limits_;
  const refusal_log& log_;
  call_stats& stats_;
  const std::size_t calls_max_;

  std::mutex mutex_;  // guards what follows
  std::array<members, 5> pools_;
  std::array<clock::time_point, 5> warns_again_at_{};
  std::unordered_map<session*, slot> slots_;
};

}  // namespace posthorn::http
