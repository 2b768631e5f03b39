// Decides at which sequence a partition accepts an idempotent producer that it does not know.
//
// A first sequence above 0 has two causes. The topic may have been created again, and then the producer must
// go on. Or an earlier batch has just failed, for example during an election, and must not be overtaken.
// Producers retry their oldest batch first. So a batch is accepted on its retry, unless an earlier one came.
//
// Threads   a plain value. It is not stored: a new leader asks for one more retry.
#pragma once

#include "mailbox/kafka/record_batch.hpp"

#include <cstdint>
#include <map>

namespace posthorn::kafka {

class unknown_producers {
public:
  // Returns false if the producer has to send the batch again.
  [[nodiscard]] bool admit(const batch_header& batch);

private:
  struct first_batch {
    std::int16_t epoch = 0;
    std::int32_t sequence = 0;
  };

  std::map<std::int64_t, first_batch> rejected_;  // The earliest one of each producer.
};

}  // namespace posthorn::kafka
