#include "actors/type_ids.hpp"

#include <caf/detail/meta_object.hpp>

#include <string>

namespace posthorn {

namespace {

// CAF moves its table of types when that grows, which no actor system survives that runs already, such as one of the
// program's own. So there is room for all ids before anything runs; which program they belong to is seen later.
[[maybe_unused]] const bool has_room = [] {
  constexpr std::size_t size = first_own_type_id + own_type_ids_max;
  if (caf::detail::global_meta_objects().size() < size) caf::detail::resize_global_meta_objects(size);
  return true;
}();

}  // namespace

result<void> check_type_ids_unused(caf::type_id_t begin, caf::type_id_t end) {
  constexpr std::string_view prefix = "posthorn::";
  for (auto id = begin; id < end; ++id) {
    const auto* there = caf::detail::global_meta_object(id);
    if (there == nullptr) continue;
    const std::string name{there->type_name.begin(), there->type_name.end()};
    if (name.starts_with(prefix)) continue;
    return refused(
        "CAF's type id " + std::to_string(id) + " belongs to the node, and this program has given it to '" +
        name + "': begin its block of type ids with posthorn::first_free_type_id (" +
        std::to_string(first_free_type_id) + "), and end before " + std::to_string(first_own_type_id));
  }
  return {};
}

}  // namespace posthorn
