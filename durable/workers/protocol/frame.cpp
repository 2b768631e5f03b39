#include "durable/workers/protocol/frame.hpp"

#include <algorithm>
#include <utility>

#include "base/json_arena.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "mailbox/message/field_table.hpp"

namespace posthorn::workers {

namespace {

constexpr std::size_t frame_prefix_size = sizeof(std::uint32_t), frame_brackets_size = 2;

error malformed_frame(const std::string& why) { return refused("the frame is malformed: " + why); }

error oversized_frame(const std::string& part, std::size_t size_max) {
  return refused("the frame is too large: " + part + " may have " + std::to_string(size_max) + " bytes");
}

}  // namespace

void frame_builder::add(const item& next) {
  if (!empty()) heads_ += ',';
  append_json_text(next.head, heads_);
  if (next.bodies.empty()) return;
  heads_.pop_back();
  heads_ += next.head.empty() ? R"("b":[)" : R"(,"b":[)";
  for (const auto& body : next.bodies) {
    heads_.append(std::to_string(body.size())) += ',';
    bodies_ += body;
  }
  heads_.back() = ']';
  heads_ += '}';
}

void frame_builder::append(const frame_builder& other) {
  if (!empty() && !other.empty()) heads_ += ',';
  heads_ += other.heads_;
  bodies_ += other.bodies_;
}

std::size_t frame_builder::json_size() const noexcept { return frame_brackets_size + heads_.size(); }

std::size_t frame_builder::size() const noexcept { return frame_prefix_size + json_size() + bodies_.size(); }

void frame_builder::move_to(std::string& out) {
  big_endian::append(out, static_cast<std::uint32_t>(json_size()));
  out.append(1, '[').append(heads_).append(1, ']').append(bodies_);
  // Small buffers stay, because growing them for each frame took 1.5 % of the node's CPU time.
  constexpr std::size_t kept_size_max = std::size_t{16} << 10;
  for (auto* const part : {&heads_, &bodies_}) {
    if (part->capacity() > kept_size_max) std::string{}.swap(*part);
    part->clear();
  }
}

std::string frame_builder::take() {
  std::string out;
  out.reserve(size());
  move_to(out);
  return out;
}

result<std::size_t> frame_reader::read(std::string_view input) {
  constexpr std::size_t incomplete = 0;
  if (input.size() < frame_prefix_size) return incomplete;
  const std::size_t json_size =
      big_endian::load<std::uint32_t>(reinterpret_cast<const std::byte*>(input.data()));
  auto at = frame_prefix_size + json_size;
  if (json_size > json_size_max_) return oversized_frame("its JSON", json_size_max_);
  if (at > frame_size_max) return oversized_frame("it", frame_size_max);
  if (input.size() < at) return incomplete;
  if (size_ == 0) {
    size_ = at;
    if (auto parsed = parse_heads(input.substr(frame_prefix_size, json_size)); !parsed) return parsed.error();
  }
  if (input.size() < size_) return incomplete;
  auto body_size = body_sizes_.begin();
  for (auto& one : items_) {
    for (auto& body : one.bodies) {
      body = input.substr(at, *body_size++);
      at += body.size();
    }
  }
  return size_;
}

std::vector<item> frame_reader::take() {
  size_ = 0;
  std::vector<std::size_t>{}.swap(body_sizes_);
  return std::exchange(items_, {});
}

result<void> frame_reader::parse_heads(std::string_view json) {
  // An item that has to wait keeps the arena of its frame, so that stays small.
  constexpr std::size_t size_per_byte = 6, arena_size_max = std::size_t{32} << 10;
  auto parsed = parse_json(json, frame_depth_max,
                           make_json_arena(std::min(size_per_byte * json.size(), arena_size_max)));
  if (parsed.failure == boost::json::error::too_deep)
    return refused("the frame is too deep: its JSON may have " + std::to_string(frame_depth_max) + " levels");
  if (parsed.failure) return malformed_frame("its JSON is invalid at byte " + std::to_string(parsed.end));
  if (!parsed.value.is_array()) return malformed_frame("its JSON must be an array");
  for (auto& head : parsed.value.get_array()) {
    if (!head.is_object()) return malformed_frame("each item must be an object");
    items_.push_back({std::move(head.get_object())});
    if (auto taken = take_body_sizes(items_.back()); !taken) return taken;
  }
  return {};
}

result<void> frame_reader::take_body_sizes(item& from) {
  auto* const field = from.head.find("b");
  if (field == from.head.end()) return {};
  if (!field->value().is_array()) return malformed_frame("the field 'b' must be an array");
  for (const auto& given : field->value().get_array()) {
    if (!given.is_int64() || given.get_int64() < 0)
      return malformed_frame("the field 'b' must contain only sizes");
    const auto size = static_cast<std::size_t>(given.get_int64());
    if (size > frame_size_max - size_) return oversized_frame("it", frame_size_max);
    size_ += body_sizes_.emplace_back(size);
  }
  from.bodies.resize(field->value().get_array().size());
  from.head.erase(field);
  return {};
}

std::string encode_frame(std::span<const item> items) {
  frame_builder builder;
  for (const auto& one : items) builder.add(one);
  return builder.take();
}

result<std::vector<item>> decode_frame(std::string_view frame) {
  frame_reader reader;
  const auto size = reader.read(frame);
  if (!size) return size.error();
  if (*size == 0 || *size != frame.size()) return malformed_frame("its lengths do not add up to its size");
  return reader.take();
}

}  // namespace posthorn::workers
