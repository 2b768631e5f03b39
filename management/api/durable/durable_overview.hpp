// The durable actors, shards and workflows of the whole cluster, or of the node in `?node=`.
//
//   GET  /api/actors/list?prefix=order/&after=NAME&count=100&first=waiting, or &index=step&value=charging
//   GET  /api/actors/load?name=tickets      the turns and actors of each shard of a kind or service, or of all
//   GET  /api/actors/activities             {"card": {"0": 6, "2147483648": 7}}: the shard of each queue
//   GET  /api/workflows                     the number of runs of each workflow, by state
//   GET  /api/workflows/KIND/ID/attempts    the failed attempts of a run's steps
#pragma once

#include "management/api/core/call.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

void list_led_actors(const call& asked, const responder& answer);
void list_shard_load(const call& asked, const responder& answer);
[[nodiscard]] boost::json::object activities_as_json(const node_parts& node);
response list_activities(const call& asked);
void list_workflows(const call& asked, const responder& answer);
void list_step_attempts(const call& asked, const responder& answer);

}  // namespace posthorn::http
