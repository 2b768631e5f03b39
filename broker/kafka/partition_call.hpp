// A request of partition_calls.hpp, as the partition's actor receives it.
#pragma once

#include "broker/kafka/mailbox_call.hpp"
#include "broker/kafka/partition_calls.hpp"

#include <utility>

namespace posthorn::kafka {

class partition_call final : public mailbox_call {
public:
  partition_call(partition_request what, std::function<void(partition_answer)> then)
      : request{std::move(what)}, then_{std::move(then)} {}
  ~partition_call() override {
    answer({is_submitted ? error_code::request_timed_out : error_code::not_leader});
  }

  // Only the first answer counts.
  void answer(partition_answer what) {
    if (const auto then = std::exchange(then_, nullptr)) then(std::move(what));
  }

  partition_request request;
  bool is_submitted = false;  // The journal has it, so it may take effect without an answer.

private:
  std::function<void(partition_answer)> then_;
};

using partition_call_ptr = std::shared_ptr<partition_call>;

// Answers as soon as it is certain that no other leader knows better.
void answer_as_leader(journal& of, partition_call_ptr to, partition_answer what);

}  // namespace posthorn::kafka
