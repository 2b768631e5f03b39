// A browser says with these requests what it wants to see over `/live`.
//
//   {"op":"want","id":1,"what":"tree","path":"/","cells":60000}    a picture, and its changes, until
//   {"op":"drop","id":1}
//   {"op":"got","id":1,"seq":2}                                    it has this one
//   {"op":"pause"}                                                 nobody looks: nothing but `health`, seldom, until the next want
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
// How often a picture of it may be new.
[[nodiscard]] std::chrono::milliseconds interval_of(live_subject what) noexcept;

// The figure that the cells of a tree show.
enum class live_figure : std::uint8_t { waiting, rate, restarts };

struct live_subscription {
  static constexpr std::size_t rows_max = 1000, cells_max = 1'000'000;

  std::uint32_t id = 0;
  live_subject what{};
  std::string path = "/";               // of `tree` and `actor`
  std::optional<std::uint32_t> slot{};  // of `actor`: the child on this slot of the supervisor at `path`
  std::size_t cells = 60'000;           // beyond, one stands for several actors
  live_figure figure = live_figure::waiting;
  std::optional<std::string> vhost{};  // of lists; nothing: all
  std::string filter{};                // a part of the name, in any letter case
  std::string sort{};                  // a column; empty: by name
  bool is_reverse = false;             // "-ready"
  std::size_t from = 0, count = 100;   // rows

  // Two with the same text show the same to one user.
  [[nodiscard]] std::string key() const;
};
struct live_got {
  std::uint32_t id = 0, seq = 0;
};
struct live_drop {
  std::uint32_t id = 0;
};
struct live_pause {};
// A request that cannot be followed.
struct live_fault {
  std::optional<std::uint32_t> id{};  // nothing: it is not even one of this protocol, and the socket ends
  unsigned status = 400;
  std::string reason{};
};
using live_request = std::variant<live_subscription, live_got, live_drop, live_pause, live_fault>;

[[nodiscard]] live_request live_request_of(std::string_view text);
// {"id":2,"error":{"status":403,"reason":"…"}}
[[nodiscard]] std::string live_error_text(const live_fault& fault);

}  // namespace posthorn::http
