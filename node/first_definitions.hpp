// The file of definitions that a node begins with: access.definitions.
//
// A file called `first-start` lies in a new data directory until the definitions are in the store, so that a crash between
// the two changes nothing. In a cluster, only the cluster's first start counts (broker/catalog/pending_definitions.hpp).
// Every node that starts during it imports the definitions, so the import survives the loss of the founder.
//
// Threads   the one that starts the node; it waits until all is durable.
#pragma once

#include "base/result.hpp"
#include "management/views/administration.hpp"
#include "node/config/log.hpp"
#include "node/config/settings.hpp"

#include <filesystem>

namespace posthorn {

class first_definitions {
public:
  // Returns true if the first start of this catalog's node or cluster has not finished its import.
  [[nodiscard]] static bool are_pending(const access_registry& access);
  // Before the store is opened. The empty store of a node that joins a cluster makes no first start.
  [[nodiscard]] static result<first_definitions> prepare(const settings& chosen, bool has_changed_store);

  // The file may have users in it: then guest is made only if it has none.
  [[nodiscard]] bool may_bring_users() const noexcept { return is_first_; }
  // Once the store is open, and before there are clients. What was left out is in the log; an error is a file that cannot be
  // read, or is of no use as a whole.
  [[nodiscard]] result<void> load(http::administration& node, node_log& log, bool is_member) const;

private:
  first_definitions(const settings& chosen, std::filesystem::path mark, bool is_first)
      : settings_{chosen}, mark_{std::move(mark)}, is_first_{is_first} {}

  [[nodiscard]] result<void> end_first_start(http::administration& node) const;

  const settings& settings_;
  std::filesystem::path mark_;
  bool is_first_;
};

}  // namespace posthorn
