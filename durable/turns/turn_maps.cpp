// The part of a turn that reads and writes the actor's maps.
#include "durable/state/actor_entries.hpp"
#include "durable/turns/node_turn.hpp"

namespace posthorn {

std::string raw_turn::map_prefix(std::string_view map) {
  if (map.empty() || map.size() > actor_entry::name_size_max || map.find('\0') != std::string_view::npos) {
    throw invalid_value{"the name of a map must have 1 to " + std::to_string(actor_entry::name_size_max) +
                        " bytes, none of them zero"};
  }
  return actor_entry::map_tag + std::string{map} + '\0';
}

std::string raw_turn::map_key(std::string_view map, std::string_view key) {
  auto out = map_prefix(map);
  if (key.empty() || key.size() > actor_entry::key_size_max) {
    throw invalid_value{"a key of the map '" + std::string{map} + "' has " + std::to_string(key.size()) +
                        " bytes: use 1 to " + std::to_string(actor_entry::key_size_max)};
  }
  return out.append(key);
}

std::optional<std::vector<std::byte>> node_turn::map_get(std::string_view map, std::string_view key) const {
  return p_.entries->get(map_key(map, key));
}

std::vector<raw_turn::map_entry> node_turn::map_page(std::string_view map, std::string_view after,
                                                     std::size_t count_max) const {
  const auto prefix = map_prefix(map);
  std::vector<map_entry> out;
  for (auto& one : p_.entries->page(prefix, after.empty() ? prefix : map_key(map, after) + '\0', count_max))
    out.push_back({one.key.substr(prefix.size()), std::move(one.value)});
  return out;
}

void raw_turn::check_map_value(std::string_view map, std::span<const std::byte> value) const {
  auto checked = check_stored(value);
  if (value.size() > actor_value_size_max)
    checked = refused("exceeds " + std::to_string(actor_value_size_max) + " bytes");
  if (!checked) throw invalid_value{"a value of the map '" + std::string{map} + "' " + checked.error().text};
}

void node_turn::map_put(std::string_view map, std::string_view key, const typed_message& value) {
  check_map_value(map, value.body);
  after_forget_.on_write();
  p_.entries->set(map_key(map, key), actor_entries::value{value.body.begin(), value.body.end()});
}

void node_turn::map_erase(std::string_view map, std::string_view key) {
  p_.entries->set(map_key(map, key), std::nullopt);
}

void node_turn::map_clear(std::string_view map) { p_.entries->erase_prefix(map_prefix(map)); }

}  // namespace posthorn
