#include "posthorn/turn.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/json_bodies.hpp"

#include <array>
#include <cstring>

namespace posthorn::detail {

struct borrowed_segment::segment {
  std::array<capnp::word, capnp::SUGGESTED_FIRST_SEGMENT_WORDS> words{};
  bool is_borrowed = false;
};

borrowed_segment::borrowed_segment() {
  // A turn builds its request from JSON, its state, and one message at a time.
  thread_local std::array<segment, 3> own;
  for (auto& one : own) {
    used_ = &one;
    if (!std::exchange(one.is_borrowed, true)) return;
  }
  from_heap_ = std::make_unique<segment>();
  used_ = from_heap_.get();
}

borrowed_segment::~borrowed_segment() { used_->is_borrowed = false; }

kj::ArrayPtr<capnp::word> borrowed_segment::words() const noexcept {
  return {used_->words.data(), used_->words.size()};
}

kj::Array<capnp::word> aligned_words(std::span<const std::byte> bytes) {
  auto words = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
  if (words.size() != 0) std::memcpy(words.begin(), bytes.data(), words.size() * sizeof(capnp::word));
  return words;
}

std::string name_of(capnp::StructSchema schema) { return struct_name(schema); }

std::string encode_json(capnp::StructSchema schema, capnp::MessageBuilder& message) {
  return json_body_of(schema, bytes_of(capnp::messageToFlatArray(message)));
}

std::string output_json_of_text(std::string_view text) {
  if (!is_utf8(text)) throw invalid_value{"a text in an output must be UTF-8: write whole characters"};
  return json_text(boost::json::value(text));
}

void reply_with(raw_turn& turn, std::string type, capnp::StructSchema schema,
                capnp::MessageBuilder& message) {
  if (turn.format() == body_format::json) {
    const auto text = encode_json(schema, message);
    turn.reply_raw({name_of(schema), std::as_bytes(std::span{text}), body_format::json});
    return;
  }
  const auto words = capnp::messageToFlatArray(message);
  turn.reply_raw({std::move(type), bytes_of(words), body_format::capnp});
}

reply_address deferred_caller(std::string_view handle) {
  auto caller = reply_address::parse(handle);
  if (!caller) throw turn_error{"a reply needs a handle that turn.defer() has returned"};
  return std::move(*caller);
}

void reply_later(raw_turn& turn, std::string_view handle, capnp::StructSchema schema,
                 capnp::MessageBuilder& message) {
  if (handle.empty()) return;
  reply_in_format(turn, deferred_caller(handle), schema, bytes_of(capnp::messageToFlatArray(message)),
                  raw_turn::reply_way::deferred);
}

void send_or_reply(raw_turn& turn, std::string_view to, capnp::StructSchema schema,
                   const typed_message& message, std::string_view correlation) {
  turn.send_or_reply(to, schema, message, correlation);
}

typed_message run_order(std::string_view type) {
  constexpr std::string_view body = "{}";
  return {std::string{type}, std::as_bytes(std::span{body}), body_format::json};
}

call_options call_options_of(const start_options& given) {
  call_options out{.timeout = given.timeout.value().count(),
                   .heartbeat_timeout = given.heartbeat_timeout.value().count(),
                   .limit = given.limit,
                   .limit_key = given.limit_key};
  if (!given.retry) return out;
  out.attempts = given.retry->attempts_max;
  out.retry_min = time_span{given.retry->first_delay}.value().count();
  out.retry_max = time_span{given.retry->delay_max}.value().count();
  if (out.attempts == 0 || out.retry_min <= 0 || out.retry_max < out.retry_min)
    throw invalid_value{"a call needs at least one attempt, and a first delay between 1 ms and delay_max"};
  return out;
}

void set_state(raw_turn& turn, capnp::MessageBuilder& state, bool handed_out) {
  turn.set_state_bytes(flat_bytes(state), handed_out);
}

}  // namespace posthorn::detail
