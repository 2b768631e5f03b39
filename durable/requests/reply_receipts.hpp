// The generated keys whose replies have reached their callers, by actor: see `requests::received_header`. They wait for
// the next call to that actor, which carries them for free.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

class reply_receipts {
public:
  struct receipt {
    std::string actor, keys;
  };

  void add(std::string actor, std::string key, std::int64_t now);
  // Returns the value of the header, which is empty if no keys wait.
  [[nodiscard]] std::string take(const std::string& actor);
  // Returns those that no call has carried in time.
  [[nodiscard]] std::vector<receipt> take_due(std::int64_t now);
  [[nodiscard]] std::optional<std::int64_t> next_due() const;

private:
  struct waiting_keys {
    std::string keys;
    std::int64_t due = 0;
  };

  std::unordered_map<std::string, waiting_keys> by_actor_;
  std::deque<std::pair<std::int64_t, std::string>> by_time_;  // `take` leaves its elements here
};

}  // namespace posthorn
