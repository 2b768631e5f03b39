// Sizes and durations, as people write them and as the node writes them back.
//
// Threads   pure functions.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// "1048576", "16 MiB", "5g", "1.5 GB". With "iB" or with one letter a unit is a power of 1024, with "B" of 1000, in small
// letters as in large ones. Nothing: it is no size, or none that fits.
[[nodiscard]] std::optional<std::uint64_t> size_from(std::string_view text);
// "16 MiB"; plain bytes when no unit fits.
[[nodiscard]] std::string size_text(std::uint64_t bytes);

// "500 ms", "10 s", "1h30m", "7 days". Nothing: it is no duration, or has no unit.
[[nodiscard]] std::optional<std::chrono::milliseconds> duration_from(std::string_view text);
// "30 min", "12 h", "7 days".
[[nodiscard]] std::string duration_text(std::chrono::milliseconds duration);

}  // namespace posthorn
