// A map holds the part of an actor's data that is too large for its state. A turn reads and writes only the
// entries that it uses, in the same transaction as the state:
//
//   turn.map<Seat>("seats").put("A7", [](auto seat) { seat.setHolder("anna"); });
//
// Ownership   a map, and each reader, text or list of its values, is valid until the turn ends. See `page` for
//             the one limit. A later change of the map does not change a value that was read.
// Threads     the handler's.
// Errors      a name of more than 32 bytes, or a key that is empty or has more than 200, throws `turn_error`.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/answer.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// A map as a query sees it.
template <class Value>
class map_view {
public:
  // One key with its value.
  struct entry {
    std::string key;                          // 1 to 200 bytes
    std::unique_ptr<answer_of<Value>> value;  // never null
  };

  // Called by `turn::map` and `view::map`.
  map_view(const raw_turn& raw, std::string_view name) : raw_{raw}, name_{name} {}

  // Returns null if the map has no such key.
  [[nodiscard]] std::unique_ptr<answer_of<Value>> get(std::string_view key) const {
    auto found = raw_.map_get(name_, key);
    if (!found) return nullptr;
    return std::make_unique<answer_of<Value>>(raw_.lent_values().keep(parse(std::move(*found))));
  }
  // Returns up to `count_max` entries in the byte order of their keys, starting after the key `after`.
  // The turn keeps the first 64 MiB of its pages. A later value lasts as long as its entry, or a reader from its `get`.
  [[nodiscard]] std::vector<entry> page(std::size_t count_max, std::string_view after = "") const {
    std::vector<entry> out;
    for (auto& one : raw_.map_page(name_, after, count_max)) {
      auto value = parse(std::move(one.value));
      raw_.lent_values().keep_scanned(value);
      out.push_back({std::move(one.key), std::make_unique<answer_of<Value>>(std::move(value))});
    }
    return out;
  }
  // The name of the map.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }

private:
  static std::shared_ptr<parsed_message> parse(std::vector<std::byte> flat) {
    return parsed_message::checked(std::move(flat), capnp::Schema::from<Value>());
  }

  const raw_turn& raw_;
  std::string name_;
};

// A map as a turn sees it. Reads include the turn's own changes.
template <class Value>
class actor_map : public map_view<Value> {
public:
  // Called by `turn::map`.
  actor_map(raw_turn& raw, std::string_view name) : map_view<Value>{raw, name}, turn_{raw} {}

  // Sets the key to a new value that `fill(Value::Builder)` builds.
  template <class Fill = detail::no_fields>
  void put(std::string_view key, Fill&& fill = {}) {
    detail::with_message<Value>(fill, [&](const typed_message& m) { turn_.map_put(this->name(), key, m); });
  }
  // It is not an error if the key does not exist.
  void erase(std::string_view key) { turn_.map_erase(this->name(), key); }
  // Erases all entries.
  void clear() { turn_.map_clear(this->name()); }

private:
  raw_turn& turn_;
};

}  // namespace posthorn
