// The retention limits and the segment size of a stream.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace posthorn {

// The streams of a Kafka topic have actors of their own: mailbox/routing/topic_definition.hpp.
enum class stream_role : std::uint8_t { plain, partition, coordinator };

// These are set by the stream's arguments; see stream_arguments.hpp.
struct stream_rules {
  static constexpr std::uint64_t segment_size_default = 500'000'000;
  static constexpr std::uint64_t segment_size_most = 3'000'000'000;

  std::optional<std::uint64_t> size_max{};             // x-max-length-bytes
  std::optional<std::chrono::milliseconds> age_max{};  // x-max-age
  std::uint64_t segment_size_max = segment_size_default;
  stream_role role = stream_role::plain;

  friend bool operator==(const stream_rules&, const stream_rules&) = default;
};

}  // namespace posthorn
