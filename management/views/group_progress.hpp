// The lag and the rate of the consumer groups that this node coordinates, for the flow map. A measurement waits
// for other nodes, so it runs in the background, and the map shows the last one.
//
// Threads   any. Times are in milliseconds.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

namespace posthorn::http {

class group_progress {
public:
  // The position of one group in one topic.
  struct entry {
    std::string vhost, group, topic;
    std::uint64_t member_count = 0, lag = 0, lag_ms = 0;
    std::map<std::int32_t, std::int64_t> offsets{};  // committed, by partition
    double rate = 0;                                 // committed records per second; `store` sets it
  };

  // Returns true if the caller should measure now, and then call `store`.
  [[nodiscard]] bool claim(std::int64_t now = steady_now());
  void store(std::vector<entry> measured, std::int64_t now = steady_now());
  // Returns no entries if the last measurement is out of date.
  [[nodiscard]] std::vector<entry> read(std::int64_t now = steady_now()) const;

private:
  struct tracked {
    entry last;
    double records = 0, seconds = 0;  // Older ones weigh less.
  };

  static std::int64_t steady_now();

  mutable std::mutex mutex_;  // guards the following fields
  std::map<std::tuple<std::string, std::string, std::string>, tracked> entries_;
  std::int64_t stored_at_ = 0, due_at_ = 0;
};

}  // namespace posthorn::http
