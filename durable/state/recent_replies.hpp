// Small replies that an actor stores with its state, until their caller says that it has got them. Such a turn writes no
// entries, and so goes through the store's log with one sync (ADR 41). docs/internals/store.md has the
// format.
//
// Threads   a plain value. Times are by the node's clock for durations, in milliseconds.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class recent_replies {
public:
  struct reply {
    std::string key{};
    std::uint64_t request = 0;  // a hash of its type and body
    std::int64_t expires_at = 0;
    std::string type{}, body{};    // in JSON
    std::int64_t waits_until = 0;  // the caller's deadline; 0 if the reply expires soon after that anyway
  };
  // The actor has not replied yet, and the body is the text of the caller's `reply_address`.
  static constexpr std::string_view deferred_type = "posthorn.deferred";
  static constexpr std::size_t body_size_max = 1024, size_max = std::size_t{32} << 10;

  // Removes its own lines from those that are stored with an actor's state, and leaves the others.
  explicit recent_replies(std::vector<std::string>& lines);
  void append_to(std::vector<std::string>& lines) const;

  // Returns null if the key is not recorded.
  [[nodiscard]] const reply* find(std::string_view key) const;
  // Returns false if the reply does not fit.
  [[nodiscard]] bool add(reply next);
  // Returns false if the key is not recorded.
  bool erase(std::string_view key);
  // Takes the replies whose callers stopped waiting before this time.
  [[nodiscard]] std::vector<reply> take_abandoned(std::int64_t before);
  // See `requests::first_open_header`.
  void erase_ended(std::string_view key, std::int64_t first_open);
  void erase_expired(std::int64_t now);
  [[nodiscard]] std::vector<reply> take_all();
  [[nodiscard]] bool empty() const noexcept { return replies_.empty(); }

private:
  std::vector<reply> replies_;
};

}  // namespace posthorn
