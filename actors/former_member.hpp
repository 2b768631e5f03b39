// The backup of a cluster's member belongs to no cluster, and its definitions still name the journal groups that it had.
//
// Threads   the one that starts the broker, before any actor runs.
#pragma once

#include "persist/store.hpp"

namespace posthorn {

// Takes the groups out of the store and out of what was recovered from it, so that another cluster can give their ids anew.
result<void> forget_groups(store& in, recovered_store& recovered);

}  // namespace posthorn
