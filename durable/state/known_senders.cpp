#include "durable/state/known_senders.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <sstream>
#include <utility>

namespace posthorn {

namespace {

constexpr std::string_view sender_line_start = "once ";

bool is_name_of_sender(std::string_view name) {
  return !name.empty() && name.size() <= sender_number::sender_size_max &&
         std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c <= '~'; });
}

}  // namespace

result<std::optional<sender_number>> sender_number_of(std::span<const std::byte> properties) {
  const std::optional<sender_number> none;
  const auto bytes = headers_of(properties);
  // Decoding the headers takes 3 % of the instructions of a call from an SDK.
  if (std::string_view{reinterpret_cast<const char*>(bytes.data()), bytes.size()}.find("x-once-") ==
      std::string_view::npos)
    return none;
  const auto headers = decode_table(bytes);
  if (!headers) return none;
  const auto* sender = headers->find(sender_number::sender_header);
  const auto* number = headers->find(sender_number::number_header);
  if (sender == nullptr && number == nullptr) return none;
  const auto name = sender == nullptr ? "" : as_string(*sender).value_or("");
  const auto count = number == nullptr ? 0 : as_integer(*number).value_or(0);
  if (!is_name_of_sender(name) || count < 1) {
    return refused("deduplication needs both headers: x-once-sender with 1 to " +
                   std::to_string(sender_number::sender_size_max) +
                   " ASCII characters without spaces, and x-once-number with an integer of at least 1");
  }
  return std::optional{sender_number{std::string{name}, static_cast<std::uint64_t>(count)}};
}

known_senders::known_senders(std::vector<std::string>& lines) {
  const auto is_own = [](const std::string& line) { return line.starts_with(sender_line_start); };
  for (const auto& line : lines) {
    if (is_own(line)) restore(line);
  }
  std::erase_if(lines, is_own);
}

void known_senders::restore(const std::string& line) {
  expects(line.starts_with(sender_line_start), "the line describes a sender");
  std::istringstream words{line.substr(sender_line_start.size())};
  words.imbue(std::locale::classic());
  auto& one = senders_.emplace_back();
  words >> one.name >> one.heard_at;
  for (run next; words >> next.first >> next.last;) one.runs.push_back(next);
}

std::string known_senders::line_of(const sender& one) {
  auto line = std::string{sender_line_start} + one.name + ' ' + std::to_string(one.heard_at);
  for (const auto& r : one.runs) line += ' ' + std::to_string(r.first) + ' ' + std::to_string(r.last);
  return line;
}

void known_senders::append_to(std::vector<std::string>& lines) const {
  for (const auto& one : senders_) lines.push_back(line_of(one));
}

bool known_senders::has_sender(std::string_view name) const {
  return std::any_of(senders_.rbegin(), senders_.rend(),
                     [name](const sender& one) { return one.name == name; });
}

bool known_senders::has(const sender_number& message) const {
  const auto from = std::find_if(senders_.rbegin(), senders_.rend(),
                                 [&](const sender& one) { return one.name == message.sender; });
  return from != senders_.rend() && std::any_of(from->runs.begin(), from->runs.end(), [&](const run& r) {
           return r.first <= message.number && message.number <= r.last;
         });
}

std::optional<known_senders::evicted_sender> known_senders::add(const sender_number& message,
                                                                std::int64_t now) {
  const auto known = std::find_if(senders_.begin(), senders_.end(),
                                  [&](const sender& one) { return one.name == message.sender; });
  if (known == senders_.end()) {
    senders_.push_back({message.sender, now, {}});
  } else {
    std::rotate(known, known + 1, senders_.end());
    senders_.back().heard_at = now;
  }
  auto& runs = senders_.back().runs;
  const auto number = message.number;
  auto at =
      runs.insert(std::find_if(runs.begin(), runs.end(), [&](const run& r) { return r.first > number; }),
                  {number, number});
  if (at != runs.begin() && (at - 1)->last + 1 == number) {
    (at - 1)->last = number;
    at = runs.erase(at) - 1;
  }
  if (at + 1 != runs.end() && (at + 1)->first == number + 1) {
    at->last = (at + 1)->last;
    runs.erase(at + 1);
  }
  if (runs.size() > runs_max) runs.erase(runs.begin());
  while (senders_.front().heard_at < now - silence_max) senders_.erase(senders_.begin());
  if (senders_.size() <= count_max) return std::nullopt;
  const auto& oldest = senders_.front();
  evicted_sender out{oldest.name, line_of(oldest), oldest.heard_at + silence_max};
  senders_.erase(senders_.begin());
  return out;
}

}  // namespace posthorn
