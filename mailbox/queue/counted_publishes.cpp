#include "mailbox/queue/counted_publishes.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

// The mailbox knows a node by a channel of its connection 0, which no client has.
publisher_id alias_of(node_number node, std::uint16_t generation) noexcept {
  return {connections_of(node).value << 16U | generation};
}
node_number node_of_alias(publisher_id alias) noexcept { return node_of(connection_id{alias.value >> 16U}); }
bool is_alias(publisher_id by) noexcept {
  return by != publisher_id{} && by == alias_of(node_of_alias(by), static_cast<std::uint16_t>(by.value));
}

// A record consists of numbers with seven bits in each octet: the incarnation, `heard`, and two sets. A set has the count of its
// ranges, and for each its distance from the one before and its width.
void put_counted(std::string& to, std::uint64_t number) {
  for (; number >= 0x80; number >>= 7U) to += static_cast<char>(number | 0x80U);
  to += static_cast<char>(number);
}

void put_counted(std::string& to, const sequence_set& numbers) {
  const auto ranges = numbers.ranges();
  put_counted(to, ranges.size());
  std::uint64_t before = 0;
  for (const auto& [first, last] : ranges) {
    put_counted(to, first.value - before);
    put_counted(to, last.value - first.value);
    before = last.value;
  }
}

bool take_counted(std::string_view& from, std::uint64_t& number) {
  number = 0;
  for (unsigned shift = 0; shift < 64 && !from.empty(); shift += 7) {
    const std::uint64_t octet = static_cast<std::uint8_t>(from.front());
    from.remove_prefix(1);
    number |= (octet & 0x7fU) << shift;
    if (octet < 0x80) return true;
  }
  return false;
}

bool take_counted(std::string_view& from, sequence_set& numbers) {
  std::uint64_t count = 0, distance = 0, width = 0;
  if (!take_counted(from, count)) return false;
  for (std::uint64_t before = 0; count != 0; --count) {
    if (!take_counted(from, distance) || !take_counted(from, width)) return false;
    numbers.add({{before + distance}, {before + distance + width}});
    before += distance + width;
  }
  return true;
}

}  // namespace

result<counted_publishes> counted_publishes::read(const records& stored) {
  counted_publishes out;
  for (const auto& [key, value] : stored) {
    if (!key.starts_with(key_prefix)) continue;
    publisher one;
    std::string_view rest = value;
    const auto named =
        std::from_chars(key.data() + key_prefix.size(), key.data() + key.size(), one.node.value);
    if (named.ec != std::errc{} || !take_counted(rest, one.incarnation) || !take_counted(rest, one.heard) ||
        !take_counted(rest, one.recorded.taken) || !take_counted(rest, one.recorded.refused))
      return error{errc::corrupted, "the record '" + key + "' is damaged"};
    one.known = one.recorded.taken;
    one.known.add(one.recorded.refused);
    out.publishers_.emplace(one.node, one);
  }
  return out;
}

bool counted_publishes::admit(node_number node, std::uint64_t incarnation, std::uint64_t heard,
                              std::vector<arrival>& messages) {
  auto& from = publishers_[node];
  if (incarnation < from.incarnation) {
    messages.clear();
    return false;
  }
  if (incarnation != from.incarnation) {
    from = {node, incarnation, 0, static_cast<std::uint16_t>(from.generation % 0xffff + 1)};
    answers_.erase(node);
  }
  from.heard = std::max(from.heard, heard);
  from.known.add({{0}, {from.heard}});
  const auto alias = alias_of(node, from.generation);
  // New numbers nearly always follow each other, and enter the set as one range.
  const auto known_last = from.known.last();
  sequence_range run{{1}, {0}};
  std::size_t kept = 0;
  for (auto& m : messages) {
    const sequence number{m.number};
    from.sends_as = std::exchange(m.from, alias);
    if (number <= known_last && from.known.contains(number)) {
      answer_again(from, m.number);
      continue;
    }
    if (m.number != run.last.value + 1) from.known.add(std::exchange(run, {number, number}));
    run.last = number;
    if (auto& place = messages[kept++]; &place != &m) place = std::move(m);
  }
  from.known.add(run);
  messages.resize(kept);
  return true;
}

// A number that is not recorded yet gets its answer when it is.
void counted_publishes::answer_again(const publisher& to, std::uint64_t number) {
  const bool rejected = to.recorded.refused.contains({number});
  if (number > to.heard && (rejected || to.recorded.taken.contains({number})))
    answer(to, {{}, number, number, rejected});
}

void counted_publishes::answer(const publisher& to, settlement some) {
  auto& all = answers_[to.node];
  some.by = to.sends_as;
  if (!all.empty() && all.back().last + 1 == some.first && all.back().rejected == some.rejected) {
    all.back().last = some.last;
  } else {
    all.push_back(some);
  }
}

counted_publishes::publisher* counted_publishes::find(publisher_id alias) {
  const auto found = publishers_.find(node_of_alias(alias));
  const bool is_current =
      found != publishers_.end() && alias == alias_of(found->first, found->second.generation);
  return is_current ? &found->second : nullptr;
}

void counted_publishes::collect(std::vector<settlement>& settled) {
  for (const auto& some : settled) {
    auto* from = find(some.by);
    if (from == nullptr || some.last <= from->heard) continue;
    const auto first = std::max(some.first, from->heard + 1);
    const auto unrecorded = from->recorded.of(some.rejected).first_outside({first}).value;
    if (first < unrecorded) answer(*from, {{}, first, std::min(some.last, unrecorded - 1), some.rejected});
    if (unrecorded <= some.last) decided_.push_back({some.by, unrecorded, some.last, some.rejected});
  }
  std::erase_if(settled, [](const settlement& some) { return is_alias(some.by); });
}

counted_publishes::records counted_publishes::take_records(std::span<const settlement> in_batch) {
  decided_under_way_ = std::exchange(decided_, {});
  for (const auto part : {in_batch, std::span<const settlement>{decided_under_way_}}) {
    for (const auto& some : part) {
      auto* from = find(some.by);
      if (from == nullptr) continue;
      if (!from->being_recorded) from->being_recorded = from->recorded;
      from->being_recorded->of(some.rejected).add({{some.first}, {some.last}});
    }
  }
  records out;
  for (auto& [node, from] : publishers_) {
    if (!from.being_recorded) continue;
    auto& value = out[std::string{key_prefix} + std::to_string(node.value)];
    put_counted(value, from.incarnation);
    put_counted(value, from.heard);
    for (const bool rejected : {false, true}) {
      auto& numbers = from.being_recorded->of(rejected);
      numbers.remove({{0}, {from.heard}});
      put_counted(value, numbers);
    }
  }
  return out;
}

void counted_publishes::on_written() {
  for (auto& [node, from] : publishers_) {
    if (from.being_recorded) from.recorded = *std::exchange(from.being_recorded, std::nullopt);
  }
  collect(decided_under_way_);
}

void counted_publishes::on_unwritten() {
  for (auto& [node, from] : publishers_) from.being_recorded.reset();
  collect(decided_under_way_);
}

void counted_publishes::answer_decided() {
  on_unwritten();
  for (const auto& some : std::exchange(decided_, {})) {
    if (const auto* from = find(some.by)) answer(*from, some);
  }
}

}  // namespace posthorn
