// The version and the heart-beats that a CONNECT frame leads to [stomp 1] [stomp 3].
//
// Threads   pure functions.
#pragma once

#include "gateway/stomp/frame.hpp"

#include <chrono>

namespace posthorn::stomp {

inline constexpr std::string_view supported_versions = "1.0,1.1,1.2";
inline constexpr std::chrono::milliseconds heart_beat_min{1000};

[[nodiscard]] std::string_view name_of(version spoken) noexcept;
// Returns the highest version that the client accepts, or nullopt if it accepts none of ours.
[[nodiscard]] std::optional<version> negotiate_version(const header_list& connect) noexcept;

// The server's intervals; zero turns a direction off.
struct heart_beats {
  std::chrono::milliseconds send{0}, receive{0};

  // The value of the header in CONNECTED.
  [[nodiscard]] std::string text() const;
};
[[nodiscard]] result<heart_beats> negotiate_heart_beats(const header_list& connect);

// Detects silence in both directions by sampling the connection's byte counts.
class heart_monitor {
public:
  enum class action : std::uint8_t { none, beat, close };

  heart_monitor() = default;
  explicit heart_monitor(heart_beats agreed) noexcept : intervals_{agreed} {}

  [[nodiscard]] const heart_beats& intervals() const noexcept { return intervals_; }
  // The time between two calls of `on_tick`; zero if none is needed.
  [[nodiscard]] std::chrono::milliseconds tick() const noexcept;
  // A client does not count as silent while the server is not reading.
  [[nodiscard]] action on_tick(std::uint64_t sent, std::uint64_t received,
                               bool is_reading_suspended) noexcept;

private:
  heart_beats intervals_, silence_;
  std::uint64_t sent_ = 0, received_ = 0;
};

}  // namespace posthorn::stomp
