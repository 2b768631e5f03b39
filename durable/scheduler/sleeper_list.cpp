#include "durable/scheduler/sleeper_list.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <cstring>
#include <initializer_list>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace {

// A key begins with one of these tags. An index continues with the kind, a zero byte and numbers, and its value is the key of
// the entry. The tags of the order of waking are the digits of the `wait_cause`.
constexpr char entry_tag = 'e';
constexpr char depth_tag = 'd';  // only actors with several messages
// Most actors have one time for `head_since` and `stands_since`, and then need one key.
constexpr char head_tag = 'h', stand_tag = 's', both_tag = 'b';

// A reader gives up after this many entries of dropped groups.
constexpr std::size_t dropped_skipped_max = 1024;

char tag_of(wait_cause cause) noexcept { return static_cast<char>('0' + static_cast<int>(cause)); }

std::string index_key(char tag, std::string_view kind, std::initializer_list<std::uint64_t> numbers = {}) {
  std::string out{tag};
  out.append(kind).push_back('\0');
  for (const auto number : numbers) big_endian::append(out, number);
  return out;
}

std::string entry_key(mailbox_id mailbox) {
  std::string out{entry_tag};
  big_endian::append(out, mailbox.value);
  return out;
}

std::vector<std::string> index_keys(const sleeper& one) {
  const auto kind = kind_in_name(one.name);
  const bool has_condition = one.cause >= wait_cause::delayed;
  std::vector<std::string> out;
  out.push_back(has_condition ? index_key(tag_of(one.cause), kind, {one.release, one.until, one.serial})
                              : index_key(tag_of(one.cause), kind, {one.serial}));
  if (one.message_count > 1) out.push_back(index_key(depth_tag, kind, {~one.message_count, one.serial}));
  const auto add_time = [&](char tag, std::int64_t time) {
    if (time != 0) out.push_back(index_key(tag, kind, {static_cast<std::uint64_t>(time), one.serial}));
  };
  add_time(one.head_since == one.stands_since ? both_tag : head_tag, one.head_since);
  if (one.head_since != one.stands_since) add_time(stand_tag, one.stands_since);
  return out;
}

// Only this process reads the entries, so they keep the layout of memory.
template <class Plain>
void append_plain(std::string& to, const Plain& value) {
  static_assert(std::is_trivially_copyable_v<Plain>);
  to.append(reinterpret_cast<const char*>(&value), sizeof value);
}

template <class Plain>
Plain take_plain(std::string_view& from) {
  Plain out;
  expects(from.size() >= sizeof out, "an entry is read as it was written");
  std::memcpy(&out, from.data(), sizeof out);
  from.remove_prefix(sizeof out);
  return out;
}

struct counted_message {
  sequence at{};
  std::int64_t due = 0;
  std::uint16_t attempts = 0, returns = 0;
  bool out = false;
};

std::string encode_sleeper(const sleeper& one) {
  std::string out;
  append_plain<sleeper_facts>(out, one);
  out.append(one.name).push_back('\0');
  if (!one.deliveries) return out;
  append_plain(out, one.deliveries->doubtful_up_to);
  append_plain(out, one.deliveries->interrupted);
  for (const auto& m : one.deliveries->returned)
    append_plain(out, counted_message{m.at, m.change.due, m.attempts, m.returns, m.out});
  return out;
}

sleeper decode_sleeper(std::string_view bytes) {
  sleeper out{take_plain<sleeper_facts>(bytes), {}, nullptr};
  out.name = bytes.substr(0, bytes.find('\0'));
  bytes.remove_prefix(out.name.size() + 1);
  if (bytes.empty()) return out;
  past_deliveries known;
  known.doubtful_up_to = take_plain<sequence>(bytes);
  known.interrupted = take_plain<bool>(bytes);
  while (!bytes.empty()) {
    const auto m = take_plain<counted_message>(bytes);
    known.returned.push_back({m.at, m.attempts, m.returns, m.out});
    known.returned.back().change.due = m.due;
  }
  out.deliveries = std::make_shared<const past_deliveries>(std::move(known));
  return out;
}

}  // namespace

sleeper_totals& sleeper_totals::operator+=(const sleeper_totals& more) noexcept {
  for (std::size_t cause = 0; cause < wait_cause_count; ++cause) by_cause[cause] += more.by_cause[cause];
  actors += more.actors;
  messages += more.messages;
  delayed_messages += more.delayed_messages;
  failing += more.failing;
  stopped += more.stopped;
  return *this;
}

void sleeper_list::put(sleeper one) {
  (void)take(one.mailbox);
  one.serial = ++last_serial_;
  auto key = entry_key(one.mailbox);
  for (auto& index : index_keys(one)) entries_.insert(std::move(index), key);
  entries_.insert(std::move(key), encode_sleeper(one));
  count(one, /*is_added=*/true);
}

std::optional<sleeper> sleeper_list::find(mailbox_id mailbox) const {
  const auto found = live_count_ == 0 ? std::nullopt : entries_.find(entry_key(mailbox));
  if (!found) return std::nullopt;
  auto one = decode_sleeper(*found);
  return is_dropped(one) ? std::nullopt : std::optional{std::move(one)};
}

std::optional<sleeper> sleeper_list::take(mailbox_id mailbox) {
  const auto found = live_count_ + dropped_count_ == 0 ? std::nullopt : entries_.find(entry_key(mailbox));
  if (!found) return std::nullopt;
  auto one = decode_sleeper(*found);
  erase(one);
  return is_dropped(one) ? std::nullopt : std::optional{std::move(one)};
}

void sleeper_list::erase(const sleeper& one) {
  for (auto& index : index_keys(one)) entries_.erase(std::move(index));
  entries_.erase(entry_key(one.mailbox));
  if (is_dropped(one)) {
    --dropped_count_;
  } else {
    count(one, /*is_added=*/false);
  }
  // This frees the file.
  if (live_count_ + dropped_count_ == 0) (void)entries_.clear();
}

void sleeper_list::count(const sleeper& one, bool is_added) {
  const auto kind = kind_in_name(one.name);
  auto found = totals_.find(kind);
  if (found == totals_.end()) found = totals_.try_emplace(std::string{kind}).first;
  auto& all = found->second[one.group];
  const auto change = [is_added](std::uint64_t& total, std::uint64_t by) {
    is_added ? total += by : total -= by;
  };
  change(all.by_cause[static_cast<std::size_t>(one.cause)], 1);
  change(all.actors, 1);
  change(all.messages, one.message_count);
  change(all.delayed_messages, one.delayed_count);
  if (one.trouble != actor_trouble::none)
    change(one.trouble == actor_trouble::failing ? all.failing : all.stopped, 1);
  change(live_count_, 1);
}

void sleeper_list::drop_group(group_id group) {
  dropped_up_to_[group] = last_serial_;
  for (auto& [kind, groups] : totals_) {
    const auto dropped = groups.extract(group);
    if (!dropped) continue;
    live_count_ -= dropped.mapped().actors;
    dropped_count_ += dropped.mapped().actors;
  }
}

bool sleeper_list::is_dropped(const sleeper_facts& one) const {
  const auto found = dropped_up_to_.find(one.group);
  return found != dropped_up_to_.end() && one.serial <= found->second;
}

bool sleeper_list::tidy(std::size_t count_max) {
  if (dropped_count_ != 0 && live_count_ == 0 && entries_.clear()) dropped_count_ = 0;
  if (dropped_count_ == 0) return false;
  std::vector<sleeper> dropped;
  entries_.each({&entry_tag, 1}, std::exchange(tidy_from_, {}), [&](auto key, auto value) {
    if (count_max-- == 0) {
      tidy_from_ = key;
      return false;
    }
    if (auto one = decode_sleeper(value); is_dropped(one)) dropped.push_back(std::move(one));
    return true;
  });
  for (const auto& one : dropped) erase(one);
  return dropped_count_ != 0;
}

sleeper_totals sleeper_list::totals(std::string_view kind) const {
  sleeper_totals out;
  if (const auto found = totals_.find(kind); found != totals_.end()) {
    for (const auto& [group, own] : found->second) out += own;
  }
  return out;
}

// Returns false if `visit` has.
bool sleeper_list::each_in(const std::string& index, const visitor& visit) const {
  bool goes_on = true;
  std::size_t skipped = 0;
  entries_.each(index, {}, [&](auto, auto key) {
    const auto one = decode_sleeper(entries_.find(key).value());
    return is_dropped(one) ? ++skipped < dropped_skipped_max : (goes_on = visit(one));
  });
  return goes_on;
}

void sleeper_list::each_waiting(std::string_view kind, wait_cause cause, const visitor& visit) const {
  each_in(index_key(tag_of(cause), kind), visit);
}

void sleeper_list::each_by_depth(std::string_view kind, const visitor& visit) const {
  bool goes_on = each_in(index_key(depth_tag, kind), visit);
  for (const char tag : {both_tag, stand_tag}) {
    goes_on = goes_on && each_in(index_key(tag, kind), [&visit](const sleeper& one) {
                return one.message_count > 1 || visit(one);
              });
  }
}

std::int64_t sleeper_list::earliest(std::string_view kind, char index,
                                    std::int64_t sleeper_facts::*time) const {
  std::int64_t out = 0;
  if (totals(kind).actors == 0) return out;
  for (const char tag : {both_tag, index}) {
    each_in(index_key(tag, kind), [&](const sleeper& one) {
      out = out == 0 ? one.*time : std::min(out, one.*time);
      return false;
    });
  }
  return out;
}

std::int64_t sleeper_list::head_since(std::string_view kind) const {
  return earliest(kind, head_tag, &sleeper_facts::head_since);
}

std::int64_t sleeper_list::stands_since(std::string_view kind) const {
  return earliest(kind, stand_tag, &sleeper_facts::stands_since);
}

}  // namespace posthorn
