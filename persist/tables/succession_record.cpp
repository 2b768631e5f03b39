#include "persist/tables/succession_record.hpp"

#include "mailbox/message/field_table.hpp"
#include "persist/lmdb/keys.hpp"

#include <algorithm>

namespace posthorn {

group_id succession_record::successor_of(std::string_view path) const {
  // A path is `/actors/KIND/ID`.
  const auto name = path.substr(path.find('/', 1) + 1);
  const auto slash = name.find('/');
  const auto kind = keys.find(name.substr(0, slash));
  if (kind == keys.end()) return {};
  const auto position = shard_position(kind->second, name.substr(slash + 1));
  const auto found = std::ranges::find_if(successors, [position](const successor& one) {
    return one.range.first <= position && position <= one.range.last;
  });
  return found != successors.end() ? found->id : group_id{};
}

std::string succession_record::encoded() const {
  std::string out;
  big_endian::append(out, static_cast<std::uint32_t>(successors.size()));
  for (const auto& one : successors) {
    big_endian::append(out, one.id.value);
    big_endian::append(out, one.range.first);
    big_endian::append(out, one.range.last);
  }
  for (const auto& [kind, key] : keys) {
    out += static_cast<char>(key.from);
    out += key.separator;
    big_endian::append(out, static_cast<std::uint16_t>(kind.size()));
    out += kind;
  }
  return out;
}

result<succession_record> succession_record::decode(std::span<const std::byte> content) {
  constexpr std::size_t count_size = 4, successor_size = 16, key_head_size = 4;
  const auto invalid = [] { return corrupted("in table group_members: a succession is invalid"); };
  if (content.size() < count_size) return invalid();
  const std::size_t count = big_endian::load<std::uint32_t>(content.data());
  content = content.subspan(count_size);
  if (count == 0 || content.size() / successor_size < count) return invalid();
  succession_record out;
  for (; out.successors.size() < count; content = content.subspan(successor_size)) {
    out.successors.push_back({{big_endian::load<std::uint64_t>(content.data())},
                              {big_endian::load<std::uint32_t>(content.data() + 8),
                               big_endian::load<std::uint32_t>(content.data() + 12)}});
  }
  while (!content.empty()) {
    if (content.size() < key_head_size) return invalid();
    const shard_key key{static_cast<shard_key::part>(content[0]), static_cast<char>(content[1])};
    const std::size_t size = big_endian::load<std::uint16_t>(content.data() + 2);
    if (key.from > shard_key::part::position || content.size() - key_head_size < size) return invalid();
    out.keys.emplace(as_text(content.subspan(key_head_size, size)), key);
    content = content.subspan(key_head_size + size);
  }
  return out;
}

group_id stored_successions::group_of(group_id label, std::string_view path) const {
  for (auto at = records.find(label); at != records.end();) {
    label = at->second.successor_of(path);
    at = label > at->first ? records.find(label) : records.end();
  }
  return label;
}

std::vector<group_id> stored_successions::ancestors_of(group_id group) const {
  std::vector<group_id> out;
  for (auto at = records.rbegin(); at != records.rend(); ++at) {
    const auto is_next = [&](const auto& one) { return one.id == (out.empty() ? group : out.back()); };
    if (std::ranges::any_of(at->second.successors, is_next)) out.push_back(at->first);
  }
  return out;
}

}  // namespace posthorn
