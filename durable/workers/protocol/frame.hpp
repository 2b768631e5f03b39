// The frames of the worker protocol (docs/internals/worker-protocol.md): a length, the items as JSON, and
// their bodies.
//
// Threads   plain values.
// Errors    `refused` for a frame that is malformed, too large or too deep.
#pragma once

#include "base/result.hpp"
#include "durable/workers/protocol/item.hpp"

namespace posthorn::workers {

inline constexpr std::size_t frame_depth_max = 128;

// Collects the items of one frame. A byte in a string that is not UTF-8 is written as the text \xFF.
class frame_builder {
public:
  void add(const item& next);
  // Adds the items of another builder.
  void append(const frame_builder& other);
  [[nodiscard]] bool empty() const noexcept { return heads_.empty(); }
  // The size of the frame in bytes.
  [[nodiscard]] std::size_t size() const noexcept;
  [[nodiscard]] std::size_t json_size() const noexcept;
  // Both leave the builder empty.
  void move_to(std::string& out);
  [[nodiscard]] std::string take();

private:
  std::string heads_, bodies_;
};

// Reads frames from a stream. It parses the JSON of each frame once, however the frame is split.
class frame_reader {
public:
  explicit frame_reader(std::size_t json_size_max = frame_size_max) : json_size_max_{json_size_max} {}

  // `input` begins with a frame. Returns its size, or 0 if it is incomplete. Call `take` before the next frame.
  [[nodiscard]] result<std::size_t> read(std::string_view input);
  // The items are here as soon as the JSON is complete. Their bodies are empty until the frame is.
  [[nodiscard]] const std::vector<item>& items() const noexcept { return items_; }
  [[nodiscard]] std::vector<item> take();

private:
  [[nodiscard]] result<void> parse_heads(std::string_view json);
  [[nodiscard]] result<void> take_body_sizes(item& from);

  std::size_t json_size_max_;
  std::size_t size_ = 0;  // 0 until the JSON is parsed
  std::vector<item> items_;
  std::vector<std::size_t> body_sizes_;
};

[[nodiscard]] std::string encode_frame(std::span<const item> items);
// `frame` must be exactly one frame.
[[nodiscard]] result<std::vector<item>> decode_frame(std::string_view frame);

}  // namespace posthorn::workers
