#include "durable/controls/limits/limit_scope.hpp"

#include "durable/controls/limits/permits.hpp"

namespace posthorn::permits {

bool applies(const node_context& node, std::string_view limit, std::string_view, bool) {
  return is_defined(node, limit);
}

}  // namespace posthorn::permits
