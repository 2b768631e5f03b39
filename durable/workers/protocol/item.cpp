#include "durable/workers/protocol/item.hpp"

#include <algorithm>
#include <charconv>

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/turns/failures.hpp"

namespace posthorn::workers {

namespace {

constexpr std::size_t grant_digits = 16;

invalid_item bad_field(std::string_view name, const std::string& what) {
  return invalid_item{"the field '" + std::string{name} + "' " + what};
}

}  // namespace

std::size_t item::add_body(std::span<const std::byte> body) {
  bodies.emplace_back(reinterpret_cast<const char*>(body.data()), body.size());
  return bodies.size() - 1;
}

const boost::json::value* fields::find(std::string_view name) const {
  // Boost's search reads each key of a small object. Comparing the lengths first saves most of those cache misses.
  constexpr std::size_t small_max = 16;
  if (object_->size() <= small_max) {
    for (const auto& field : *object_) {
      if (std::string_view{field.key()} == name) return field.value().is_null() ? nullptr : &field.value();
    }
    return nullptr;
  }
  const auto* const found = object_->if_contains(name);
  return found == nullptr || found->is_null() ? nullptr : found;
}

std::string_view fields::text(std::string_view name) const {
  const auto* const found = find(name);
  if (found != nullptr && found->is_string()) return found->get_string();
  if (found == nullptr || !found->is_object() || !object(name).has("bytes"))
    throw bad_field(name, "must be a string");
  const auto bytes = object(name).body("bytes");
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string_view fields::text_or(std::string_view name, std::string_view otherwise) const {
  return has(name) ? text(name) : otherwise;
}

std::int64_t fields::number(std::string_view name) const {
  constexpr std::int64_t exact_max = std::int64_t{1} << 53;
  const auto* const found = find(name);
  boost::system::error_code failure;
  const auto value = found == nullptr ? -1 : found->to_number<std::int64_t>(failure);
  if (failure || value < 0 || value > exact_max)
    throw bad_field(name, "must be a whole number from 0 to 2^53");
  return value;
}

std::int64_t fields::number_or(std::string_view name, std::int64_t otherwise) const {
  return has(name) ? number(name) : otherwise;
}

bool fields::flag(std::string_view name) const {
  const auto* const found = find(name);
  if (found != nullptr && !found->is_bool()) throw bad_field(name, "must be true or false");
  return found != nullptr && found->get_bool();
}

std::span<const std::byte> fields::body(std::string_view name) const {
  const auto index = static_cast<std::size_t>(number(name));
  if (index >= whole_->bodies.size()) throw bad_field(name, "must be the index of a body");
  const auto& found = whole_->bodies[index];
  if (found.size() > body_size_max)
    throw bad_field(name, "has " + std::to_string(found.size()) + " bytes, and the limit is " +
                              std::to_string(body_size_max));
  return std::as_bytes(std::span{found});
}

std::span<const std::byte> fields::json_body(std::string_view name) const {
  const auto found = body(name);
  if (!is_json_body(found))
    throw bad_field(name,
                    "must be JSON of at most " + std::to_string(json_nesting_max) + " levels, in UTF-8");
  return found;
}

fields fields::object(std::string_view name) const {
  static const boost::json::object none;
  const auto* const found = find(name);
  if (found != nullptr && !found->is_object()) throw bad_field(name, "must be an object");
  return {*whole_, found == nullptr ? none : found->get_object()};
}

std::vector<fields> fields::objects(std::string_view name) const {
  std::vector<fields> out;
  const auto* const found = find(name);
  if (found == nullptr) return out;
  if (!found->is_array()) throw bad_field(name, "must be an array");
  out.reserve(found->get_array().size());
  for (const auto& one : found->get_array()) {
    if (!one.is_object()) throw bad_field(name, "must contain only objects");
    out.push_back({*whole_, one.get_object()});
  }
  return out;
}

bool is_json_body(std::span<const std::byte> body) {
  return is_valid_json({reinterpret_cast<const char*>(body.data()), body.size()}, json_nesting_max);
}

namespace {

// An error may contain the prefix of a frame by chance. It may also quote the failure of a step, whose frames have
// line numbers. Those must stay frames, or users who may not read the message would see them.
void defuse_false_frames(std::string& text) {
  const auto starts_line_number = [](char one, char next) {
    return one == ':' && next >= '0' && next <= '9';
  };
  for (auto at = text.find(frame_prefix); at != std::string::npos; at = text.find(frame_prefix, at)) {
    auto rest = std::string_view{text}.substr(at + frame_prefix.size());
    rest = rest.substr(0, rest.find_first_of("|\n"));
    if (std::adjacent_find(rest.begin(), rest.end(), starts_line_number) != rest.end()) return;
    text[at + 1] = '/';
  }
}

}  // namespace

std::string reason_in(const fields& result) {
  constexpr std::size_t reason_size_max = 2000, read_size_max = 8 * reason_size_max;
  const auto whole = result.text_or("reason");
  if (whole.empty()) return "the worker gave no reason";
  const std::string info{whole.substr(0, size_of_error_info(whole))};
  const auto given = whole.substr(info.size());
  if (result.text_or("verdict") == "rejected")
    return info + std::string{cut_between_characters(given, reason_size_max)};
  constexpr std::string_view frame_line = "\n    at ";
  std::string out{cut_between_characters(given, read_size_max)};
  defuse_false_frames(out);
  for (auto at = out.find('\n'); at != std::string::npos; at = out.find('\n', at)) {
    const auto next = std::min(out.find_first_not_of(" \n", at), out.size());
    const auto last_break = out.rfind('\n', next);
    if (out.compare(last_break, frame_line.size(), frame_line) == 0) {
      out.replace(at, last_break + frame_line.size() - at, frame_prefix);
    } else {
      out.replace(at, next - at, " ");
    }
  }
  return cut_reason(info + out, reason_size_max);
}

void refuse_result(item& result, std::string_view reason) {
  const bool is_run = fields{result}.has("entries");
  for (const auto* name : {"effects", "entries", "ended"}) result.head.erase(name);
  result.head["verdict"] = is_run ? "stopped" : "failed";
  result.head["reason"] = reason;
}

std::int64_t retry_delay_in(const fields& result) {
  return result.has("retryAfter") ? retryable_failure::limited(result.number("retryAfter")) : 0;
}

std::string grant_text(grant_id grant) {
  std::string out(grant_digits, '0');
  for (auto digit = out.rbegin(); grant != 0; ++digit, grant >>= 4U) *digit = "0123456789abcdef"[grant & 15U];
  return out;
}

grant_id parse_grant(std::string_view text) noexcept {
  grant_id out = 0;
  const auto* const end = text.data() + text.size();
  return text.size() == grant_digits && std::from_chars(text.data(), end, out, 16).ptr == end ? out : 0;
}

}  // namespace posthorn::workers
