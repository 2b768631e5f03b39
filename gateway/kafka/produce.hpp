// Handles Produce: checks the batches, and hands them to their partitions in order.
#pragma once

#include "gateway/kafka/call.hpp"

namespace posthorn::kafka {

struct produce_admission {
  std::size_t size = 0;  // It counts against the budget for publishes until every partition has answered.
  std::string_view blocked_by;  // Unless this is empty, an alarm or a quota refuses the request.
  // Called when all batches are on their way, so that the next request cannot overtake them. A call that responds
  // earlier submits nothing more.
  std::function<void()> on_submitted;
};

// It copies the batches before it returns.
void produce(call& c, const produce_request& request, const produce_admission& admission);

}  // namespace posthorn::kafka
