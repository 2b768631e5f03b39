// One request on its way through a coordinator. If it is dropped unanswered, the client looks for the coordinator again.
#pragma once

#include "broker/kafka/mailbox_call.hpp"
#include "mailbox/kafka/group_requests.hpp"

#include <functional>
#include <utility>

namespace posthorn::kafka {

class coordinator_call final : public mailbox_call {
public:
  coordinator_call(std::string id, group_request asked, std::function<void(group_answer)> then)
      : group{std::move(id)}, request{std::move(asked)}, then_{std::move(then)} {}
  ~coordinator_call() override { answer({error_code::not_coordinator}); }

  // Only the first answer counts.
  void answer(group_answer given) {
    if (const auto then = std::exchange(then_, nullptr)) then(std::move(given));
  }

  std::string group;
  group_request request;

private:
  std::function<void(group_answer)> then_;
};

class transaction_call final : public mailbox_call {
public:
  transaction_call(std::string of, transaction_request asked, std::function<void(transaction_answer)> then)
      : id{std::move(of)}, request{std::move(asked)}, then_{std::move(then)} {}
  ~transaction_call() override { answer({error_code::not_coordinator}); }

  // Only the first answer counts.
  void answer(transaction_answer given) {
    if (const auto then = std::exchange(then_, nullptr)) then(std::move(given));
  }

  std::string id;
  transaction_request request;

private:
  std::function<void(transaction_answer)> then_;
};

}  // namespace posthorn::kafka
