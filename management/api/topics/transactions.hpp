// The routes of unfinished transactions, in Kafka and over queues. Any node answers for the whole cluster.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void list_transactions(const call& asked, const responder& answer);
void show_transaction(const call& asked, const responder& answer);
void abort_transaction(const call& asked, const responder& answer);

}  // namespace posthorn::http
