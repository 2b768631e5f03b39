// The permissions on transactional ids, and the way from a request's handler to their coordinators.
#pragma once

#include "gateway/kafka/call.hpp"
#include "mailbox/kafka/transaction_requests.hpp"

#include <functional>
#include <optional>
#include <string>

namespace posthorn::kafka {

// Returns the reason why the client cannot produce with this id, or nullopt.
[[nodiscard]] std::optional<failure> check_transactional_id(call& c, const std::string& id);
// The same for finding the coordinator of the id, for which any permission is enough.
[[nodiscard]] std::optional<failure> check_transaction_lookup(call& c, const std::string& id);
[[nodiscard]] bool may_describe_transaction(call& c, const std::string& id);

template <class Request>
[[nodiscard]] transaction_sender sender_of(const call& c, const Request& request) noexcept {
  return {{request.producer_id, request.producer_epoch}, c.connection_number()};
}

// This checks no permission. `then` runs later, on the call's thread.
void ask_transactions(call& c, std::int32_t coordinator, const std::string& id, transaction_request request,
                      std::function<void(transaction_answer)> then);

}  // namespace posthorn::kafka
