// The gauges of the runs that this node leads, by workflow and state.
//
// The numbers come from the index of runs, so they include sleeping runs, and cost a turn nothing. A scrape reads
// only the start of each list. A reader thread counts a longer list, and later scrapes report its result.
//
// Ownership   the node stops its reader threads before this ends.
// Threads     any.
#pragma once

#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

class metrics_text;
struct node_context;

class run_gauges {
public:
  static constexpr std::size_t scraped_rows_max = 1000;

  explicit run_gauges(const node_context& node) : node_{node} {}

  // Leaves out a number that is not known yet.
  void add_metrics(metrics_text& out);

private:
  using clock = std::chrono::steady_clock;
  struct tally {
    std::string kind{};
    std::uint8_t state = 0;
    std::vector<group_id> shards{};
    std::uint64_t count = 0;
    std::optional<std::string> next{""};  // It is nullopt once the count is complete.
    clock::time_point begun = clock::now();
  };
  struct long_list {
    std::optional<tally> last{};
    clock::time_point recount_at{};
    bool is_being_counted = false;
  };

  [[nodiscard]] std::optional<std::uint64_t> count(tally runs);
  // Returns false if the index cannot be used for these shards.
  [[nodiscard]] bool count_page(tally& runs, std::size_t rows_max) const;
  void count_in_background(tally runs);

  const node_context& node_;
  std::mutex mutex_;
  std::map<std::pair<std::string, std::uint8_t>, long_list> lists_;  // by kind and state
};

}  // namespace posthorn
