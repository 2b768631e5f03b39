// CAF's type ids, which are one list for the whole program: which are the node's, and which are free for yours.
//
//   CAF_BEGIN_TYPE_ID_BLOCK(my_program, posthorn::first_free_type_id)
//   CAF_ADD_TYPE_ID(my_program, (my_program::question))
//   CAF_END_TYPE_ID_BLOCK(my_program)
//
// The node's stand far behind CAF's own `first_custom_type_id`, so that a program may begin there as well.
#pragma once

#include "base/result.hpp"

#include <caf/type_id.hpp>

namespace posthorn {

// The first of the ids that a program may give to its own messages, which are 3,800 in all.
inline constexpr caf::type_id_t first_free_type_id = caf::first_custom_type_id;
// The node's own ids, and behind them room for those of later versions.
inline constexpr caf::type_id_t first_own_type_id = 4000, own_type_ids_max = 200;

// Returns `refused` if the program has given an id in [begin, end) to a message of its own. CAF would end the process when such an
// id is registered a second time.
[[nodiscard]] result<void> check_type_ids_unused(caf::type_id_t begin, caf::type_id_t end);

}  // namespace posthorn
