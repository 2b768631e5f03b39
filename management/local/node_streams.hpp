// Exposes a broker's streams to the management API, from their actor ports and their journal.
//
// Threads   any.
#pragma once

#include "management/views/stream_view.hpp"

#include <map>
#include <mutex>
#include <utility>

namespace posthorn {

struct queue_port;

class node_streams final : public http::stream_view {
public:
  [[nodiscard]] std::optional<http::stream_report> describe(const queue_definition& queue,
                                                            std::size_t readers_max) const override;
  [[nodiscard]] result<std::uint64_t> offset_at(const queue_definition& stream,
                                                std::int64_t date) const override;
  [[nodiscard]] result<std::vector<http::stream_entry>> read(const queue_definition& stream,
                                                             std::uint64_t offset,
                                                             std::size_t count_max) const override;

private:
  static constexpr std::size_t times_max = 4096;

  // Returns the age in milliseconds of the message at this offset, or 0 if there is none.
  [[nodiscard]] std::int64_t age_at(const queue_port& port, std::uint64_t offset) const;

  // A cache: the dashboard requests the same timestamps every second, and each lookup would read a whole
  // message.
  mutable std::mutex mutex_;
  mutable std::map<std::pair<mailbox_id, std::uint64_t>, std::int64_t> times_;
};

}  // namespace posthorn
