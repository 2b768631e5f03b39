// One map of a durable actor in a store with keys. Each value is an entry that is named by a keyed hash of its key. The
// keys themselves are in a B-tree, whose nodes are entries too, and so are encrypted like all values
// (docs/internals/store.md).
//
// It keeps nothing between calls, and knows nothing of the entries that the map has under clear keys.
//
// Threads   those of `read`.
#pragma once

#include "base/cipher.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class encrypted_map {
public:
  using value = std::vector<std::byte>;
  // These access the actor's entries. A read sees all earlier writes, and a write without a value erases.
  using reader = std::function<std::optional<value>(const std::string& key)>;
  using writer = std::function<void(std::string key, std::optional<value> to)>;

  // Returns the part of an entry's key that names a map, with its zero byte. It is empty for other entries.
  [[nodiscard]] static std::string_view prefix_of(std::string_view key) noexcept;
  // Returns where the encrypted maps are stored whose clear keys would start with `prefix`, which names one map or all.
  [[nodiscard]] static std::string stored_prefix(std::string_view prefix);

  // `prefix` comes from `prefix_of`. All keys in the functions below start with it.
  encrypted_map(data_key_ptr key, std::string_view path, std::string_view prefix, reader read);

  [[nodiscard]] bool is_empty() const;
  [[nodiscard]] std::optional<value> get(std::string_view key) const;
  // Returns the first entries that start with `prefix` and are not less than `from`, of this map and of `others`.
  // `others` is the same page of the entries with clear keys.
  [[nodiscard]] std::vector<actor_entry> page(std::string_view prefix, std::string_view from,
                                              std::size_t count_max, std::vector<actor_entry> others) const;
  void set(std::string_view key, std::optional<value> to, const writer& write) const;

private:
  struct node;

  [[nodiscard]] std::string entry_key(std::uint8_t type, std::string_view name) const;
  [[nodiscard]] node load(std::string key) const;
  [[nodiscard]] node child(const node& parent, std::string_view bound) const;
  [[nodiscard]] bool list(const node& in, std::string_view from,
                          const std::function<bool(const std::string&)>& take) const;
  [[nodiscard]] bool insert(node& in, const std::string& bound, const std::string& key,
                            const writer& write) const;
  [[nodiscard]] std::optional<std::string> store_or_split(node& full, const writer& write) const;
  void erase(node& in, const std::string& key, const writer& write) const;

  data_key_ptr key_;
  std::string path_, prefix_;
  reader read_;
};

}  // namespace posthorn
