// The routes of Kafka topics. Feeds are bindings, and are changed through the routes of those.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

response list_topics(const call& asked);
void show_topic(const call& asked, const responder& answer);
void set_topic(const call& asked, const responder& answer);
void erase_topic(const call& asked, const responder& answer);

}  // namespace posthorn::http
