// The encoding of Kafka's fields. One function `transfer` for each type both reads and writes, so the two cannot differ.
//
// Errors    After malformed input, a reader consumes nothing more, and `error` says why.
// Limits    A reader checks each length against the remaining bytes before it allocates, and limits the elements of all
//           arrays together.
#pragma once

#include "mailbox/kafka/error_code.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

enum class api_key : std::int16_t;
using uuid = std::array<std::byte, 16>;

// Record batches, whose bytes belong to the caller. A reader returns one piece, which points into its input.
struct record_pieces {
  std::vector<std::string_view> pieces{};
};

struct api_info {
  api_key key;
  std::string_view name;
  std::int16_t version_min, version_max, first_flexible;

  [[nodiscard]] bool has(std::int16_t version) const noexcept {
    return version >= version_min && version <= version_max;
  }
};

// Returns an element of `all_apis`, or null.
[[nodiscard]] const api_info* find_api(std::int16_t key) noexcept;

class wire {
public:
  static constexpr std::size_t request_elements_max = 200'000;
  enum class length_of : std::uint8_t { string, bytes, array };

  [[nodiscard]] static wire reader(std::string_view input, std::size_t elements_max = request_elements_max);
  // It appends to `output`.
  [[nodiscard]] static wire writer(std::string& output);

  void set_version(std::int16_t version, bool is_flexible) noexcept {
    version_ = version;
    is_flexible_ = is_flexible;
  }
  [[nodiscard]] std::int16_t version() const noexcept { return version_; }
  [[nodiscard]] bool is_reading() const noexcept { return output_ == nullptr; }
  // Null unless the input is malformed.
  [[nodiscard]] const char* error() const noexcept { return error_; }
  void fail(const char* why) noexcept;
  // The distinct error codes that were written.
  [[nodiscard]] const std::vector<error_code>& codes() const noexcept { return codes_; }

  // A writer writes the argument and returns it. A reader returns the value that it has read.
  std::uint64_t integer(std::uint64_t value, std::size_t size);
  error_code code(error_code value);
  // Null is nullopt.
  std::optional<std::size_t> length(std::optional<std::size_t> value, length_of what);
  std::string_view raw(std::string_view value, std::size_t size);
  // Skips the tagged fields at the end of a structure, or writes that there are none.
  void tags();
  // The same with one field, whose tag is 0. A reader returns an empty view if it is missing.
  std::string_view tags(std::string_view first);

private:
  std::uint32_t varint(std::uint32_t value);

  std::string* output_ = nullptr;
  std::string_view input_;
  std::size_t elements_left_ = 0;
  const char* error_ = nullptr;
  std::vector<error_code> codes_;
  std::int16_t version_ = 0;
  bool is_flexible_ = false;
};

// Where a field cannot be null, null is read and written as empty.
void transfer(wire& w, bool& value);
void transfer(wire& w, std::int8_t& value);
void transfer(wire& w, std::int16_t& value);
void transfer(wire& w, std::int32_t& value);
void transfer(wire& w, std::int64_t& value);
void transfer(wire& w, std::uint64_t& value);
void transfer(wire& w, error_code& value);
void transfer(wire& w, uuid& value);
// A writer cuts a string at 32,767 bytes.
void transfer(wire& w, std::string& value);
void transfer(wire& w, std::optional<std::string>& value, bool is_nullable);
void transfer_bytes(wire& w, std::string& value);
void transfer(wire& w, record_pieces& value);
void transfer(wire& w, std::optional<record_pieces>& value, bool is_nullable);

template <class Element>
void transfer_elements(wire& w, std::vector<Element>& values, std::size_t count) {
  if (w.is_reading()) values = std::vector<Element>(count);
  for (std::size_t i = 0; i < count && w.error() == nullptr; ++i) transfer(w, values[i]);
}

template <class Element>
void transfer(wire& w, std::vector<Element>& values) {
  transfer_elements(w, values, w.length(values.size(), wire::length_of::array).value_or(0));
}

template <class Element>
void transfer(wire& w, std::optional<std::vector<Element>>& values, bool is_nullable) {
  if (!is_nullable) return transfer(w, values ? *values : values.emplace());
  if (const auto count =
          w.length(values ? std::optional{values->size()} : std::nullopt, wire::length_of::array))
    transfer_elements(w, values ? *values : values.emplace(), *count);
}

struct request_header {
  const api_info* api = nullptr;
  std::int16_t version = 0;
  std::int32_t correlation_id = 0;
  std::string client_id{};
  // ApiVersions came in an unknown version. Its body is ignored, and `version` is 0.
  bool is_unsupported = false;
};

// Both follow the size of a frame, and set the version for its body. An API or version that is not advertised is an error.
void transfer(wire& w, request_header& header);
void transfer_response_header(wire& w, const request_header& request);

// Each frame begins with the size of its rest.
inline constexpr std::size_t frame_prefix_size = 4;
// Returns the position to pass to `end_frame`, which fills in the size.
[[nodiscard]] std::size_t begin_frame(std::string& output);
void end_frame(std::string& output, std::size_t start);

}  // namespace posthorn::kafka
