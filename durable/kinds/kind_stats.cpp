#include "durable/kinds/kind_stats.hpp"

#include "durable/kinds/kind_metrics.hpp"

#include <caf/telemetry/metric_registry.hpp>

namespace posthorn {

kind_stats::kind_stats(caf::actor_system& system, const std::string& kind, bool is_workflow) {
  auto& registry = system.metrics();
  counters made;
  constexpr double bounds[] = {0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1,
                               0.3,    1.0,    3.0,   10.0,  30.0, 60.0};
  made.seconds = registry
                     .histogram_family<double>("posthorn", "actor-turn-duration", {"kind"}, bounds,
                                               "Time of one turn of a durable actor.", "seconds")
                     ->get_or_add({{"kind", kind}});
  made.failures = registry
                      .counter_family("posthorn", "actor-turns-failed", {"kind"},
                                      "Turns of durable actors that failed.", "1", true)
                      ->get_or_add({{"kind", kind}});
  made.discarded_turns =
      registry
          .counter_family("posthorn", "actor-turns-discarded", {"kind"},
                          "Turns of durable actors that were begun, and had to wait and run again.", "1",
                          true)
          ->get_or_add({{"kind", kind}});
  made.forgotten = registry
                       .counter_family("posthorn", "actors-forgotten", {"kind"},
                                       "Durable actors that were forgotten.", "1", true)
                       ->get_or_add({{"kind", kind}});
  made.dropped_replies =
      registry
          .counter_family("posthorn", "actor-replies-dropped", {"kind"},
                          "Replies that came too late, or for which the kind has no handler.", "1", true)
          ->get_or_add({{"kind", kind}});
  made.dropped_calls = registry
                           .counter_family("posthorn", "actor-calls-dropped", {"kind"},
                                           "Calls that had not begun by their deadline.", "1", true)
                           ->get_or_add({{"kind", kind}});
  made.erased_replies =
      registry
          .counter_family("posthorn", "actor-replies-erased", {"kind"},
                          "Recorded replies that were erased because they had arrived.", "1", true)
          ->get_or_add({{"kind", kind}});
  made.repeated_requests = registry
                               .counter_family("posthorn", "actor-requests-repeated", {"kind"},
                                               "Requests whose idempotency key was known.", "1", true)
                               ->get_or_add({{"kind", kind}});
  auto* queries = registry.counter_family("posthorn", "actor-queries", {"kind", "outcome"},
                                          "Queries that durable actors served without a write.", "1", true);
  made.queries = {queries->get_or_add({{"kind", kind}, {"outcome", "answered"}}),
                  queries->get_or_add({{"kind", kind}, {"outcome", "failed"}})};
  auto* deaths = registry.counter_family("posthorn", "actor-messages-given-up", {"kind", "reason"},
                                         "Messages dead-lettered by durable actors.", "1", true);
  for (const auto why :
       {death_reason::rejected, death_reason::expired, death_reason::maxlen, death_reason::delivery_limit}) {
    made.deaths[static_cast<std::size_t>(why)] =
        deaths->get_or_add({{"kind", kind}, {"reason", to_string(why)}});
  }
  all_ = std::make_shared<const counters>(std::move(made));
  if (is_workflow) add_run_counters(system, kind);
}

void kind_stats::add_run_counters(caf::actor_system& system, const std::string& kind) {
  auto& registry = system.metrics();
  count_failed_steps(system, kind, 0);
  auto* runs = registry.counter_family("posthorn", "workflow-runs", {"kind", "event"},
                                       "Runs of workflows that started or ended.", "1", true);
  auto made = *all_;
  auto counter = made.runs.begin();
  for (const std::string event : {"started", "completed", "failed", "cancelled", "terminated"})
    *counter++ = runs->get_or_add({{"kind", kind}, {"event", event}});
  auto* incidents = registry.counter_family(
      "posthorn", "workflow-incidents", {"kind", "incident"},
      "Starts, steps, signals and compensations that did not go as planned.", "1", true);
  for (const std::string what :
       {"compensation_failed", "compensation_skipped", "unknown_outcome", "unread_signal", "other_input",
        "cleanup_failed", "reset", "asked_again", "reply_lost"})
    *counter++ = incidents->get_or_add({{"kind", kind}, {"incident", what}});
  auto* updates = registry.counter_family("posthorn", "workflow-updates", {"kind", "outcome"},
                                          "Updates that runs have received.", "1", true);
  for (const std::string outcome : {"answered", "refused", "unanswered"})
    *counter++ = updates->get_or_add({{"kind", kind}, {"outcome", outcome}});
  all_ = std::make_shared<const counters>(std::move(made));
}

}  // namespace posthorn
