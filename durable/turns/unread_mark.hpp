// A run sends itself the signals that its code will not read, with this header. Its value is the reason. The run then
// rejects them, so that they take the way of all dead letters.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view unread_mark_header = "x-unread-reason";

}  // namespace posthorn
