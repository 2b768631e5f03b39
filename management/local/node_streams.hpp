// Shows the management API the streams of a broker, from their ports and their journal.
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

  // Says for how many milliseconds the message at this offset has been there; 0: there is none.
  [[nodiscard]] std::int64_t age_at(const queue_port& port, std::uint64_t offset) const;

  // A page asks for the same times every second, and each would read a whole message.
  mutable std::mutex mutex_;
  mutable std::map<std::pair<mailbox_id, std::uint64_t>, std::int64_t> times_;
};

}  // namespace posthorn
