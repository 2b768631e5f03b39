// Lets a test program run the kinds of test nodes and test clusters outside of them, as in a simulated worker.
//
// Ownership   each start of a node makes one, and destroys it before the node ends.
// Threads     the test's.
#pragma once

#include "base/result.hpp"

#include <memory>
#include <vector>

namespace posthorn {

struct actor_kind;
struct node_context;

class kind_host {
public:
  virtual ~kind_host() = default;

  // Removes the kinds that it runs from the list. Returns false if it must be called again after the node has run.
  [[nodiscard]] virtual result<bool> take(std::vector<std::shared_ptr<const actor_kind>>& kinds) = 0;
};

// It is null outside of Posthorn's own tests, and may return null.
inline std::unique_ptr<kind_host> (*make_kind_host)(node_context& node) = nullptr;

}  // namespace posthorn
