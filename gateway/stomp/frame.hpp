// Reads and writes the frames of STOMP 1.0, 1.1 and 1.2, for servers and clients.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::stomp {

enum class version : std::uint8_t { v1_0, v1_1, v1_2 };

inline constexpr std::size_t header_count_max = 100;
// The limit for the command and the headers of a frame together.
inline constexpr std::size_t head_size_max = std::size_t{64} << 10;

// Returns nullopt unless the whole string is a decimal number in the range of the type.
template <class Number>
[[nodiscard]] std::optional<Number> to_number(std::string_view text) noexcept {
  Number value{};
  const auto [end, code] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (code != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

// Removes the first item and its separator from `list`, and returns the item.
std::string_view take_item(std::string_view& list, char separator) noexcept;

// Quotes a client's string for an error message: shortened, and without control characters.
[[nodiscard]] std::string excerpt(std::string_view text);
[[nodiscard]] error invalid_header(std::string_view name, std::string_view value, std::string_view expected);

struct header {
  std::string_view name, value;
  friend bool operator==(const header&, const header&) = default;
};

// Unescaped headers in their order. They point into the parsed bytes, which must outlive them.
class header_list {
public:
  header_list() = default;
  header_list(const header_list&) = delete;
  header_list& operator=(const header_list&) = delete;

  // Replaces the list with the headers in `lines`. After an error, it contains the headers before the bad one.
  [[nodiscard]] result<void> parse(std::string_view lines, version escaping, bool allows_crlf);
  void clear() noexcept;

  // The first of repeated headers wins [stomp 1].
  [[nodiscard]] std::optional<std::string_view> find(std::string_view name) const noexcept {
    for (const auto& one : headers_) {
      if (one.name == name) return one.value;
    }
    return std::nullopt;
  }
  // Returns `absent` unless the value is "true" or "false", in any letter case.
  [[nodiscard]] bool flag(std::string_view name, bool absent = false) const noexcept;

  [[nodiscard]] auto begin() const noexcept { return headers_.begin(); }
  [[nodiscard]] auto end() const noexcept { return headers_.end(); }

private:
  [[nodiscard]] bool unescape(std::string_view& text, version escaping);

  std::vector<header> headers_;
  std::forward_list<std::string> unescaped_;
};

struct frame {
  std::string_view command;  // empty for heart-beats
  header_list headers;
  std::string_view body;
};

// Remembers how far it has searched an incomplete frame, so that reading takes linear time however the frame is split.
class frame_reader {
public:
  // Reads the frame or the run of heart-beats at the start of `input`, and returns its size. Returns 0 if it is incomplete;
  // the input of the next call must then begin with the same bytes.
  [[nodiscard]] result<std::size_t> read(std::string_view input, version spoken, std::size_t size_max,
                                         frame& out);
  // The size of the incomplete frame, or 0 while that is unknown.
  [[nodiscard]] std::size_t expected_size() const noexcept {
    return content_length_ ? head_size_ + *content_length_ + 1 : 0;
  }

private:
  [[nodiscard]] bool find_head(std::string_view input) noexcept;
  [[nodiscard]] result<void> parse_head(std::string_view input, version spoken, frame& out);

  std::size_t searched_ = 0;
  std::size_t head_size_ = 0;  // including the blank line; 0 until that was found
  std::optional<std::size_t> content_length_;
};

// Appends one frame to a string.
class frame_writer {
public:
  frame_writer(std::string& out, std::string_view command, version spoken);

  frame_writer& add(std::string_view name, std::string_view value);
  frame_writer& add(std::string_view name, std::uint64_t value);
  // The caller has added `content-length` if the body may contain a NUL byte.
  void finish(std::string_view body = {});

private:
  std::string& out_;
  version escaping_;
};

// Appends one header line. A header that no frame can carry, without a name or with a NUL byte, is left out. STOMP 1.0 has no
// escapes, but a line feed, and a colon in a name, are escaped there too: they would forge another header.
void append_header(std::string& out, std::string_view name, std::string_view value, version escaping);

}  // namespace posthorn::stomp
