#include "actors/type_ids.hpp"

#include "broker/messages.hpp"

#include <caf/detail/meta_object.hpp>
#include <caf/init_global_meta_objects.hpp>

#include <mutex>
#include <string>

namespace posthorn {

namespace {

using own = caf::id_block::posthorn_node;
static_assert(own::end <= first_own_type_id + own_type_ids_max, "a program's ids may begin behind these");

// CAF moves its table of types when that grows, which no actor system survives that runs already, such as one of the
// program's own. So there is room for all ids before anything runs; which program they belong to is seen later.
[[maybe_unused]] const bool has_room = [] {
  constexpr std::size_t size = first_own_type_id + own_type_ids_max;
  if (caf::detail::global_meta_objects().size() < size) caf::detail::resize_global_meta_objects(size);
  return true;
}();

// Where CAF would end the process.
result<void> look_for_others() {
  constexpr std::string_view prefix = "posthorn::";
  for (auto id = own::begin; id < own::end; ++id) {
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

}  // namespace

result<void> make_own_types_known() {
  static std::mutex one_at_a_time;
  static bool known = false;
  const std::lock_guard guard{one_at_a_time};
  if (known) return {};
  if (auto r = look_for_others(); !r) return r;
  caf::init_global_meta_objects<own>();
  caf::core::init_global_meta_objects();
  known = true;
  return {};
}

}  // namespace posthorn
