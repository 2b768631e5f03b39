#include "durable/workers/worker_side/run_tasks.hpp"

#include "base/readable_text.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/worker_side/call_tasks.hpp"
#include "durable/workers/worker_side/run_entries.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/value_digest.hpp"

#include <algorithm>
#include <list>
#include <mutex>
#include <unordered_map>

namespace posthorn::workers {

using workflows::execution, workflows::history_entry;

// An execution ends outside of the lock, because that runs the destructors of the program's variables.
class run_tasks::cache {
public:
  struct kept_run {
    std::string name;
    grant_id grant = 0;
    std::unique_ptr<execution> code{};  // null while a task has it
    std::shared_ptr<const workflows::function_table> functions{};
    std::vector<grant_id> passed{};  // the grants since it has functions
  };

  explicit cache(std::size_t count_max) : count_max_{count_max} {}

  // The functions stay, because their steps run beside the task.
  [[nodiscard]] std::pair<grant_id, std::unique_ptr<execution>> take(std::string_view name) {
    const std::lock_guard guard{mutex_};
    const auto found = by_name_.find(name);
    if (found == by_name_.end()) return {};
    return {found->second->grant, std::move(found->second->code)};
  }

  void put(kept_run run) {
    kept_run replaced, dropped;
    const std::lock_guard guard{mutex_};
    replaced = extract(run.name);
    if (run.functions) {
      if (replaced.functions == run.functions) run.passed.swap(replaced.passed);
      run.passed.push_back(run.grant);
    }
    runs_.push_front(std::move(run));
    by_name_.emplace(runs_.front().name, runs_.begin());
    if (runs_.size() > count_max_) dropped = extract(runs_.back().name);
  }

  void erase(std::string_view name) {
    kept_run dropped;
    const std::lock_guard guard{mutex_};
    dropped = extract(name);
  }

  // Returns null unless the functions under this name have passed the grant, and include that of the step.
  [[nodiscard]] workflows::function_ptr find_function(std::string_view name, grant_id grant,
                                                      std::uint32_t step) {
    const std::lock_guard guard{mutex_};
    const auto found = by_name_.find(name);
    if (found == by_name_.end()) return nullptr;
    const auto& run = *found->second;
    return std::find(run.passed.rbegin(), run.passed.rend(), grant) != run.passed.rend()
               ? run.functions->find(step)
               : nullptr;
  }

private:
  kept_run extract(std::string_view name) {
    const auto found = by_name_.extract(name);
    if (!found) return {};
    auto out = std::move(*found.mapped());
    runs_.erase(found.mapped());
    return out;
  }

  const std::size_t count_max_;
  std::mutex mutex_;          // guards what follows
  std::list<kept_run> runs_;  // the newest first
  std::unordered_map<std::string_view, std::list<kept_run>::iterator> by_name_;
};

namespace {

struct run_request {
  std::vector<history_entry> history{};  // empty if the task continues an execution
  std::optional<history_entry> event{};
  std::int64_t now = 0;
  bool is_probe = false;
};

std::vector<history_entry> read_run_history(worker_task& task) {
  // A step has a start and an end.
  constexpr std::size_t entries_max = 1 + 2 * std::size_t{execution::steps_max};
  std::vector<history_entry> out;
  const auto add_page = [&out](const item& page) {
    for (const auto& entry : fields{page}.objects("history")) out.push_back(history_entry_in(entry));
    if (out.size() > entries_max) throw invalid_item{"the history has too many entries"};
    return fields{page}.flag("more");
  };
  for (bool has_more = add_page(task.content()); has_more;)
    has_more = add_page(task.read({{"what", "history"}, {"shared", true}}));
  if (out.empty() || out.front().what != history_entry::event::begun)
    throw invalid_item{"a history must start with its input"};
  return out;
}

run_request read_run_request(worker_task& task) {
  const fields given{task.content()};
  run_request out{.now = given.number("now"), .is_probe = given.flag("probe")};
  if (given.has("history")) out.history = read_run_history(task);
  if (given.has("event")) out.event = history_entry_in(given.object("event"));
  return out;
}

item stopped_run_result(const std::string& why, std::optional<std::size_t> matched) {
  auto out = result_with_reason("stopped", why);
  if (matched) out.head["matched"] = *matched;
  return out;
}

std::unique_ptr<execution> new_execution(const actor_kind& kind, std::string_view name,
                                         std::string_view release) {
  return std::make_unique<execution>(
      std::string{name}, &kind.workflow->code,
      workflows::code_rules{workflows::release_hash(kind.release, release), &kind.workflow->revisions,
                            /*is_check=*/false, kind.hooks});
}

// Returns a result without the changes, or nullopt if the event does not fit the execution.
std::optional<item> advance_run(execution& code, const execution::body& body, run_request asked) {
  bool is_replaying = true;
  try {
    item out{boost::json::object{{"t", "result"}, {"verdict", "waiting"}}};
    if (asked.event) code.expect_end(asked.event->step);
    if (!asked.history.empty()) code.replay(body, std::move(asked.history), asked.now);
    if (asked.is_probe) return out;
    if (asked.event) {
      // The node has to record what changed code has added, before the event.
      if (code.has_ended() || !code.take_new_entries().empty() ||
          code.find_open(asked.event->step) == nullptr)
        return std::nullopt;
    }
    is_replaying = false;
    if (asked.event) code.deliver(std::move(*asked.event), asked.now);
    add_run_verdict(code, out);
    return out;
  } catch (...) {
    return stopped_run_result(code.reason_of_exception(),
                              is_replaying ? std::optional{code.matched_count()} : std::nullopt);
  }
}

}  // namespace

run_tasks::run_tasks(std::size_t cached_runs_max, std::string release)
    : cache_{std::make_unique<cache>(cached_runs_max)}, release_{std::move(release)} {}

run_tasks::~run_tasks() = default;

void run_tasks::run(const actor_kind& kind, worker_task& task) {
  try {
    if (!kind.workflow)
      throw invalid_item{"the worker's kind " + in_quotes(kind.name) + " is not a workflow"};
    if (fields{task.content()}.text("do") == "step") return run_step(kind, task);
    task.send(answer(kind, task), /*is_last=*/true);
  } catch (const invalid_item& invalid) {
    task.send(stopped_run_result(invalid.what(), 0), /*is_last=*/true);
  }
}

void run_tasks::run_step(const actor_kind& kind, worker_task& task) {
  const fields given{task.content()};
  const auto actor = given.text("actor");
  const auto step = static_cast<std::uint32_t>(given.number("step"));
  // No run's name begins with '/'.
  const auto shared_name = '/' + std::string{actor};
  const auto history_id = parse_grant(given.text_or("historyId"));
  auto function = cache_->find_function(actor, parse_grant(given.text_or("previous")), step);
  if (!function) function = cache_->find_function(shared_name, history_id, step);
  if (!function && !given.has("history"))
    return task.send({boost::json::object{{"t", "miss"}}}, /*is_last=*/true);
  if (!function) {
    auto history = read_run_history(task);
    const auto code = new_execution(kind, actor, release_);
    try {
      function = functions_of(*code, std::move(history), step, given.number("now"))->find(step);
    } catch (...) {
      return task.send(stopped_run_result(code->reason_of_exception(), std::nullopt), /*is_last=*/true);
    }
    if (history_id != 0) cache_->put({shared_name, history_id, nullptr, code->functions()});
  }
  run_function(*function, task);
}

item run_tasks::answer(const actor_kind& kind, worker_task& task) {
  const fields given{task.content()};
  const auto actor = given.text("actor");
  auto [grant, code] = cache_->take(actor);
  if (given.has("history")) {
    code = new_execution(kind, actor, release_);
  } else if (grant != parse_grant(given.text("previous"))) {
    code.reset();
  }
  auto out = code ? advance_run(*code, kind.workflow->code, read_run_request(task)) : std::nullopt;
  if (!out) return {boost::json::object{{"t", "miss"}}};
  if (code->has_ended()) out->head["ended"] = true;
  if (given.flag("probe")) return std::move(*out);
  add_run_changes(*code, *out);
  if (const auto since = given.has("event") ? given.object("event").number_or("since") : 0; since != 0)
    out->head["since"] = since;
  if (fields{*out}.text("verdict") == "waiting") {
    auto functions = code->functions();
    cache_->put(
        {std::string{actor}, parse_grant(given.text("grant")), std::move(code), std::move(functions)});
  } else {
    cache_->erase(actor);
  }
  return std::move(*out);
}

}  // namespace posthorn::workers
