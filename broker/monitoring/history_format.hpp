// The format of the file in which a node saves the history of its charts
// (docs/internals/store.md#the-history-file).
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/load_series.hpp"

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The overview's samples, at a lower resolution.
struct saved_health {
  // A row has the means of `count` consecutive samples.
  struct row {
    std::int64_t first_at = 0, last_at = 0;  // milliseconds since 1970
    std::uint16_t count = 0;
    std::vector<float> means{};  // one for each name
  };
  std::vector<std::string> names{};
  std::vector<row> rows{};
};

// A queue that is declared again has a new id. Another store may have the same id for another name.
struct saved_queue_key {
  mailbox_id id{};
  std::uint32_t name_checksum = 0;

  [[nodiscard]] static saved_queue_key of(mailbox_id id, std::string_view name) noexcept;
  friend auto operator<=>(const saved_queue_key&, const saved_queue_key&) = default;
};

struct saved_node_load {
  tick_span sampled{};
  std::vector<tick_span> gaps{};
  load_series total{0, 0}, cpu{0, 0};
  std::map<std::string, load_series, std::less<>> kinds{};
  saved_health health{};
};

struct saved_history {
  saved_node_load node{};
  std::map<saved_queue_key, load_series> queues{};
};

// Queues are added one by one, so that their series need no copy.
class history_encoder {
public:
  explicit history_encoder(const saved_node_load& node);
  void add(saved_queue_key queue, const load_series& series);
  [[nodiscard]] std::string finish() &&;

private:
  std::string bytes_;
};

[[nodiscard]] result<saved_history> decode_history(std::string_view file);
// Decodes what follows the file's header.
[[nodiscard]] result<saved_history> decode_history_content(std::string_view content);

}  // namespace posthorn
