// The routes of Kafka consumer groups. A request that names a group runs on the node of its coordinator.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void list_consumer_groups(const call& asked, const responder& answer);
void show_consumer_group(const call& asked, const responder& answer);
void reset_group_offsets(const call& asked, const responder& answer);
void erase_consumer_group(const call& asked, const responder& answer);

}  // namespace posthorn::http
