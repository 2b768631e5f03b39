#include "durable/state/recent_replies.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace posthorn {

namespace {

constexpr std::string_view reply_line_start = "reply ";

std::string_view take_reply_word(std::string_view& rest) {
  const auto word = rest.substr(0, rest.find(' '));
  rest.remove_prefix(std::min(rest.size(), word.size() + 1));
  return word;
}

template <class Number>
Number reply_number(std::string_view digits, Number otherwise = 0) {
  Number out = otherwise;
  return std::from_chars(digits.data(), digits.data() + digits.size(), out).ptr ==
                 digits.data() + digits.size()
             ? out
             : otherwise;
}

}  // namespace

recent_replies::recent_replies(std::vector<std::string>& lines) {
  std::erase_if(lines, [this](std::string_view rest) {
    if (!rest.starts_with(reply_line_start)) return false;
    rest.remove_prefix(reply_line_start.size());
    auto& one = replies_.emplace_back();
    one.key = take_reply_word(rest);
    one.request = reply_number<std::uint64_t>(take_reply_word(rest));
    const auto times = take_reply_word(rest);
    const auto slash = times.find('/');
    one.expires_at = reply_number<std::int64_t>(times.substr(0, slash));
    if (slash != std::string_view::npos)
      one.waits_until = reply_number<std::int64_t>(times.substr(slash + 1));
    one.type = take_reply_word(rest);
    one.body = rest;
    return true;
  });
}

void recent_replies::append_to(std::vector<std::string>& lines) const {
  for (const auto& one : replies_) {
    constexpr std::size_t other_size_max = 72;
    auto& line = lines.emplace_back();
    line.reserve(one.key.size() + one.type.size() + one.body.size() + other_size_max);
    line.append(reply_line_start).append(one.key).append(1, ' ').append(std::to_string(one.request));
    line.append(1, ' ').append(std::to_string(one.expires_at));
    if (one.waits_until != 0) line.append(1, '/').append(std::to_string(one.waits_until));
    line.append(1, ' ').append(one.type).append(1, ' ').append(one.body);
  }
}

const recent_replies::reply* recent_replies::find(std::string_view key) const {
  const auto found = std::ranges::find(replies_, key, &reply::key);
  return found == replies_.end() ? nullptr : &*found;
}

bool recent_replies::add(reply next) {
  const auto is_word = [](std::string_view text) {
    return !text.empty() && std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
  };
  if (!is_word(next.key) || !is_word(next.type) || next.body.size() > body_size_max ||
      next.body.find('\0') != std::string::npos)
    return false;
  std::size_t size = 0;
  for (const auto& one : replies_) size += one.key.size() + one.type.size() + one.body.size();
  if (size >= size_max) return false;
  replies_.push_back(std::move(next));
  return true;
}

bool recent_replies::erase(std::string_view key) {
  const auto found = std::ranges::find(replies_, key, &reply::key);
  if (found == replies_.end()) return false;
  if (&*found != &replies_.back()) *found = std::move(replies_.back());
  replies_.pop_back();
  return true;
}

std::vector<recent_replies::reply> recent_replies::take_abandoned(std::int64_t before) {
  std::vector<reply> out;
  std::erase_if(replies_, [&](const reply& one) {
    const bool is_abandoned = one.waits_until != 0 && one.waits_until < before;
    if (is_abandoned) out.push_back(one);
    return is_abandoned;
  });
  return out;
}

void recent_replies::erase_ended(std::string_view key, std::int64_t first_open) {
  const auto session = key.substr(0, key.rfind('.') + 1);
  std::erase_if(replies_, [&](const reply& one) {
    return one.key.starts_with(session) &&
           reply_number(std::string_view{one.key}.substr(session.size()), first_open) < first_open;
  });
}

void recent_replies::erase_expired(std::int64_t now) {
  std::erase_if(replies_, [now](const reply& one) { return one.expires_at <= now; });
}

std::vector<recent_replies::reply> recent_replies::take_all() { return std::exchange(replies_, {}); }

}  // namespace posthorn
