// The requests with which a browser manages its subscriptions over `/live`.
//
//   {"op":"want","id":1,"what":"tree","path":"/","cells":60000}    subscribe: a snapshot, then changes
//   {"op":"drop","id":1}
//   {"op":"got","id":1,"seq":2}                                    acknowledge this update
//   {"op":"pause"}                                                 the page is hidden: only occasional
//                                                                  `health` until the next "want"
//
// Threads   plain values.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

namespace posthorn::http {

enum class live_subject : std::uint8_t {
  health,
  tree,
  failures,
  actor,
  queues,
  connections,
  streams,
  exchanges,
  kinds,
  cluster,
};
// The minimum time between two snapshots of this subject.
[[nodiscard]] std::chrono::milliseconds interval_of(live_subject what) noexcept;

// The metric that the cells of a tree show.
enum class live_figure : std::uint8_t { waiting, rate, restarts };

struct live_subscription {
  static constexpr std::size_t rows_max = 1000, cells_max = 1'000'000;

  std::uint32_t id = 0;
  live_subject what{};
  std::string path = "/";               // of `tree` and `actor`
  std::optional<std::uint32_t> slot{};  // of `actor`: the child on this slot of the supervisor at `path`
  std::size_t cells = 60'000;           // with more actors than this, one cell represents several
  live_figure figure = live_figure::waiting;
  std::optional<std::string> vhost{};  // for lists; nullopt for all virtual hosts
  std::string node{};                  // a node's name, "*" for all nodes, or empty
  std::string filter{};                // a substring of the name, case-insensitive
  std::string sort{};                  // a column; empty: by name
  bool is_reverse = false;             // "-ready"
  std::size_t from = 0, count = 100;   // rows

  // Returns true if the subscription covers the node with this name.
  [[nodiscard]] bool selects(std::string_view name) const noexcept {
    return node.empty() || node == "*" || node == name;
  }
  // Subscriptions with equal keys show the same data to one user.
  [[nodiscard]] std::string key() const;
};
struct live_got {
  std::uint32_t id = 0, seq = 0;
};
struct live_drop {
  std::uint32_t id = 0;
};
struct live_pause {};
// The error for a request that cannot be served.
struct live_fault {
  std::optional<std::uint32_t> id{};  // nullopt if the request violates the protocol, which closes the socket
  unsigned status = 400;
  std::string reason{};
};
using live_request = std::variant<live_subscription, live_got, live_drop, live_pause, live_fault>;

[[nodiscard]] live_request live_request_of(std::string_view text);
// {"id":2,"error":{"status":403,"reason":"…"}}
[[nodiscard]] std::string live_error_text(const live_fault& fault);

}  // namespace posthorn::http
