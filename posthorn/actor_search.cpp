#include "posthorn/actor_search.hpp"

#include "persist/tables/actor_records.hpp"

namespace posthorn {

std::string detail::enum_text(capnp::EnumSchema schema, std::uint16_t value) {
  const auto all = schema.getEnumerants();
  return value < all.size() ? all[value].getProto().getName().cStr() : std::to_string(value);
}

actor_search actor_search::restricted(std::string index, std::optional<std::string> value) const {
  auto out = *this;
  if (!index_.empty()) out.mistake_ = "a search uses one index: make an index that combines both values";
  if (index.empty() || !value) out.mistake_ = "a search by index needs the name of the index and a value";
  out.index_ = std::move(index);
  out.value_ = std::move(value).value_or("");
  return out;
}

result<std::vector<std::string>> actor_search::page(std::size_t count_max, std::string_view after) const {
  if (!mistake_.empty()) return refused(mistake_);
  if (kind_.empty() || kind_.find('/') != std::string::npos)
    return refused("'" + kind_ + "' is not the name of a kind: use find_actors for a prefix");
  return list_({kind_ + '/', std::string{after}, count_max, index_, value_});
}

}  // namespace posthorn
