// A hash map with string keys, in which a lookup by `std::string_view` allocates nothing.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>

namespace posthorn {

struct string_view_hash {
  using is_transparent = void;
  // Without `noexcept`, libstdc++ stores each hash in its node instead of computing it again.
  std::size_t operator()(std::string_view text) const { return std::hash<std::string_view>{}(text); }
};

template <class Value>
using string_map = std::unordered_map<std::string, Value, string_view_hash, std::equal_to<>>;

}  // namespace posthorn
