// Remembers on this node how often the request of a workflow's step has failed, and why, so that operators can
// see it. Nothing is stored: the entries end with the process, and the oldest give way to new ones.
//
// Threads   any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class failed_attempts {
public:
  static constexpr std::size_t entries_max = 10'000, reason_size_max = 1000;

  struct entry {
    std::string execution;  // differs between the starts, retries and continuations of a run
    std::uint32_t step = 0, count = 0;
    std::int64_t at = 0;  // of the last failure, in milliseconds since 1970
    std::string reason;
    std::string run{};  // is set if the step is a function of that run
  };

  // Notes that attempt number `count` has failed. Ignores a correlation id that is not a step's.
  // `actor` has made the attempt.
  void note(std::string_view correlation, std::uint32_t count, std::string_view reason, std::int64_t at,
            std::string_view actor = {});
  [[nodiscard]] std::vector<entry> of_run(std::string_view run) const;
  // Returns up to 1,000 functions of these workflows that have thrown since this time, the newest first.
  [[nodiscard]] std::vector<entry> thrown_in(const std::set<std::string>& workflows,
                                             std::int64_t since) const;

private:
  using table = std::map<std::string, entry, std::less<>>;

  mutable std::mutex mutex_;  // guards what follows
  table by_correlation_;
  std::deque<table::iterator> oldest_first_;
};

}  // namespace posthorn
