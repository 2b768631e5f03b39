#include "durable/state/reminder_marks.hpp"

#include <algorithm>
#include <span>

namespace posthorn::reminder_marks {

namespace {

// A header is "once:" or "again:", the mark, a space, and the name. The entry has the part before the space.
constexpr std::string_view once_prefix = "once:", repeated_prefix = "again:";

std::string mark_key(std::string_view name) { return entry_tag + std::string{name}; }

std::string_view name_in_header(std::string_view header) { return header.substr(header.find(' ') + 1); }

}  // namespace

std::string set(actor_entries& entries, std::string_view name, std::uint64_t mark, bool repeats) {
  auto text = std::string{repeats ? repeated_prefix : once_prefix} + std::to_string(mark);
  const auto bytes = std::as_bytes(std::span{text});
  entries.set(mark_key(name), actor_entries::value{bytes.begin(), bytes.end()});
  return text.append(1, ' ').append(name);
}

void cancel(actor_entries& entries, std::string_view name) {
  if (auto key = mark_key(name); entries.get(key)) entries.set(std::move(key), std::nullopt);
}

bool is_current(const actor_entries& entries, std::string_view header) {
  const auto name = name_in_header(header);
  // Any client can set the header.
  if (name.size() > actor_entry::key_size_max) return false;
  const auto mark = header.substr(0, header.find(' '));
  const auto stored = entries.get(mark_key(name));
  return stored && std::ranges::equal(*stored, std::as_bytes(std::span{mark}));
}

void on_handled(actor_entries& entries, std::string_view header) {
  if (header.starts_with(once_prefix) && is_current(entries, header))
    entries.set(mark_key(name_in_header(header)), std::nullopt);
}

}  // namespace posthorn::reminder_marks
