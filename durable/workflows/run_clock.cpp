#include "durable/workflows/run_clock.hpp"

#include <algorithm>
#include "broker/node_context.hpp"
#include "durable/turns/message_handler.hpp"

namespace posthorn::workflows {

std::int64_t run_clock::ahead() const {
  return writes_.group() == group_id{} ? 0 : node_.clock.cluster_ahead();
}

std::int64_t run_clock::now() const { return when_.now + ahead(); }

std::int64_t run_clock::date() const { return node_.clock.date_of(when_.now); }

std::int64_t run_clock::arrival() const {
  // The mailbox is empty if the message is a result that an activity has offered.
  if (when_.box != nullptr && when_.box->whole_count() == 0) return now();
  const auto time = arrival_of(*message_.message, message_.expires_at);
  return time == 0 ? 0 : std::min(time, when_.now) + ahead();
}

std::int64_t run_clock::deadline_of(const step_spec& step) const {
  if (step.until != 0) return node_.clock.is_date_confirmed() ? time_of(step.until) : INT64_MAX;
  if (step.due_on_clock == 0) return INT64_MAX;
  // The clock may have been replaced, as when a cluster adopts a run. So the date has to agree.
  return std::max(step.due_on_clock,
                  time_of(step.due != 0 ? step.due : step.started_at + step.limit.count()));
}

}  // namespace posthorn::workflows
