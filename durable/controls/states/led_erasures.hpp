// The steps of an erasure (erasure_job.hpp) on the node that leads an actor, a queue or the scheduler.
//
// Threads   a reader thread. `done` is called on any thread when the step is durable.
#pragma once

#include "durable/controls/states/state_requests.hpp"

namespace posthorn::states {

// An answer may have `next`, which has the fields to replace in the following request. Throws if the request is malformed.
//
//   step       request                                   answer
//   names      shards, prefix, after, count              names, including those of forgotten actors
//   children   shards, kind, names of runs               names that such a run would give to a child of that kind
//   family     items {name}                              items {name, parent, children, is_run}, workflows
//   forget     items {name}                              forgotten
//   erase      items {name, parent, position}            items {children}, forgotten, messages, replies
//   letters    queue; names, or prefix and after; from   dead_letters that were removed, or names for a prefix
//   delayed    names, or prefix and after; from          messages that were removed, or names for a prefix
void erase_here(node_context& node, const boost::json::object& request, const answer_handler& done);

}  // namespace posthorn::states
