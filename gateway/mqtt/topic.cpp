#include "gateway/mqtt/topic.hpp"

#include "base/readable_text.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>

namespace posthorn::mqtt {

bool is_valid_string(std::string_view text) noexcept {
  return text.size() <= 0xFFFF && text.find('\0') == std::string_view::npos && is_utf8(text);
}

bool has_wildcards(std::string_view filter) noexcept {
  return std::any_of(filter.begin(), filter.end(), [](char c) { return c == '+' || c == '#'; });
}

bool is_valid_topic(std::string_view topic) noexcept {
  if (topic.empty() || topic.size() > topic_size_max) return false;
  // One pass decides for most topics, because U+0000 and both wildcards precede ','.
  const auto is_plain = [](unsigned char c) { return c >= ',' && c < 0x80; };
  return std::all_of(topic.begin(), topic.end(), is_plain) ||
         (!has_wildcards(topic) && is_valid_string(topic));
}

bool is_valid_filter(std::string_view filter) noexcept {
  if (filter.empty() || filter.size() > topic_size_max || !is_valid_string(filter)) return false;
  std::size_t count = 0;
  for (topic_levels rest{filter}; !rest.done(); ++count) {
    const auto level = rest.next();
    if (level == "#" && !rest.done()) return false;
    if (level.size() > 1 && has_wildcards(level)) return false;
  }
  return count <= filter_levels_max;
}

std::optional<parsed_filter> parse_filter(std::string_view text) noexcept {
  constexpr std::string_view prefix = "$share/";
  parsed_filter parsed{{}, text};
  if (text.starts_with(prefix)) {
    const auto end = text.find('/', prefix.size());
    if (end == std::string_view::npos) return std::nullopt;
    parsed = {text.substr(prefix.size(), end - prefix.size()), text.substr(end + 1)};
    if (!is_valid_topic(parsed.group)) return std::nullopt;
  }
  if (text.size() > topic_size_max || !is_valid_filter(parsed.filter)) return std::nullopt;
  return parsed;
}

bool matches(std::string_view filter, std::string_view topic) noexcept {
  if (topic.starts_with('$') && !filter.starts_with('$')) return false;
  topic_levels given{topic};
  for (topic_levels wanted{filter}; !wanted.done();) {
    const auto level = wanted.next();
    if (level == "#") return true;
    if (given.done()) return false;
    if (given.next() != level && level != "+") return false;
  }
  return given.done();
}

std::string routing_key_of(std::string_view topic) {
  std::string key{topic};
  for (auto& c : key) c = swap_separator(c);
  return key;
}

std::string topic_of(std::string_view routing_key) { return routing_key_of(routing_key); }

std::string permission_key_of(std::string_view filter) {
  auto key = routing_key_of(filter);
  std::replace(key.begin(), key.end(), '+', '*');
  return key;
}

std::string binding_key_of(std::string_view filter) {
  auto key = permission_key_of(filter);
  if (key.size() <= envelope::name_size_max) return key;
  const auto dot = key.rfind('.', envelope::name_size_max - 2);
  key.resize(dot == std::string::npos ? 0 : dot + 1);
  return key + '#';
}

}  // namespace posthorn::mqtt
