#include "gateway/kafka/transaction_access.hpp"

#include "broker/kafka/group_calls.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "gateway/kafka/hub.hpp"

namespace posthorn::kafka {

namespace {

std::string transaction_resource(const std::string& id) { return "transaction:" + id; }

std::optional<failure> check_transaction_use(bool is_permitted) {
  if (is_permitted) return std::nullopt;
  return failure{error_code::transactional_id_authorization_failed,
                 "a transactional id needs the write permission on transaction:ID"};
}

}  // namespace

std::optional<failure> check_transactional_id(call& c, const std::string& id) {
  return check_transaction_use(c.may(permission::write, transaction_resource(id)));
}

std::optional<failure> check_transaction_lookup(call& c, const std::string& id) {
  return check_transaction_use(may_describe_transaction(c, id));
}

bool may_describe_transaction(call& c, const std::string& id) {
  return c.may_describe(transaction_resource(id));
}

// Without coordinators, the error makes the client send FindCoordinator, which creates them.
void ask_transactions(call& c, std::int32_t coordinator, const std::string& id, transaction_request request,
                      std::function<void(transaction_answer)> then) {
  auto answer = c.later<transaction_answer>(std::move(then));
  const auto found = coordinator_at(c.snapshot(), coordinator);
  if (!found) return answer({error_code::not_coordinator});
  call_transactions(*found, id, std::move(request), std::move(answer));
}

}  // namespace posthorn::kafka
