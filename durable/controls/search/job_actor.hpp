// One durable actor has all jobs of the cluster, so that it can list them and limit their number.
//
// Owns      the record of each job until its retention ends, and the matching runs until the job ends.
// Receives  create   {id, account, digest, definition, task}   -> the job's report
//           get      {id, account, sees_all}                   -> the same
//           stop     {id, account, sees_all}                   -> the same
//           list     {after, count, account, sees_all}         -> {jobs, next}
//           the messages of durable/controls/search/job_turn.hpp, and the replies of runs
// Sends     one request to each matching run.
#pragma once

#include "durable/controls/core/control_call.hpp"
#include "durable/kinds/actor_kind.hpp"

namespace posthorn::search {

void add_job_handlers(actor_kind& kind);
[[nodiscard]] control::call_failure no_such_job(std::string_view id);

}  // namespace posthorn::search
