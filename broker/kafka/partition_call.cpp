#include "broker/kafka/partition_call.hpp"

namespace posthorn::kafka {

void call_partition(const queue_definition& partition, partition_request request,
                    std::function<void(partition_answer)> then) {
  auto made = std::make_shared<partition_call>(std::move(request), std::move(then));
  if (const auto port = leading_port(partition)) port->post(call_mailbox{std::move(made)});
}

void answer_as_leader(journal& of, partition_call_ptr to, partition_answer what) {
  of.when_leading(
      [asked = std::move(to), answer = std::move(what)]() mutable { asked->answer(std::move(answer)); });
}

}  // namespace posthorn::kafka
