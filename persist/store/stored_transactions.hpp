// Reads the records of transactions over queues: mailbox/queue/transaction_records.hpp.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/transaction_records.hpp"

#include <vector>

namespace posthorn {

class store;

// Returns the records of a Raft group, or of the node's own journal for group 0, with clear annotations. Any thread.
[[nodiscard]] result<std::vector<transaction_record>> read_transaction_records(const store& from,
                                                                               group_id group);

}  // namespace posthorn
