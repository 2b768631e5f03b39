#include "durable/workers/worker_side/task_runner.hpp"

#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/worker_side/actor_tasks.hpp"
#include "durable/workers/worker_side/call_tasks.hpp"
#include "durable/workers/worker_side/run_tasks.hpp"
#include "persist/lmdb/fatal_signals.hpp"

namespace posthorn::workers {

task_runner::task_runner(std::vector<std::shared_ptr<const actor_kind>> kinds, std::size_t cached_runs_max,
                         std::string release)
    : runs_{std::make_unique<run_tasks>(cached_runs_max, std::move(release))} {
  for (auto& kind : kinds) kinds_[kind->name].swap(kind);
  watch_fatal_signals();
}

task_runner::~task_runner() = default;

void task_runner::run(worker_task& task) {
  try {
    const fields given{task.content()};
    const task_in_progress in_case_of_crash{{.actor = given.text("actor"), .task = given.text("do")}};
    dispatch(task);
  } catch (const task_aborted&) {
    return;
  } catch (...) {
    // The verdict "failed" would end a run, and start its compensations.
    const auto* const what = task.content().head.if_contains("do");
    const bool is_run = what != nullptr && *what == "run";
    auto out = result_with_reason(is_run ? "stopped" : "failed",
                                  "the worker cannot run the task: " + current_exception_text());
    out.head["at"] = 0;
    task.send(std::move(out), /*is_last=*/true);
  }
}

void task_runner::dispatch(worker_task& task) {
  const fields given{task.content()};
  const auto actor = given.text("actor"), what = given.text("do");
  const auto found = kinds_.find(actor.substr(0, actor.find('/')));
  if (found == kinds_.end()) throw invalid_item{"it lacks the kind of " + in_quotes(actor)};
  const auto& kind = *found->second;
  if ((what == "call") != kind.is_activity())
    throw invalid_item{"the kind " + in_quotes(kind.name) + " has no task " + in_quotes(what)};
  if (kind.is_activity()) return run_call_task(kind, task);
  kind.is_workflow ? runs_->run(kind, task) : run_actor_task(kind, task);
}

}  // namespace posthorn::workers
