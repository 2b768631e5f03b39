#include "durable/workers/worker_side/run_tasks.hpp"

#include "base/readable_text.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/worker_side/run_entries.hpp"
#include "durable/workflows/run_turn.hpp"

#include <list>
#include <mutex>
#include <unordered_map>

namespace posthorn::workers {

using workflows::execution, workflows::history_entry;

// An execution ends outside of the lock, because that runs the destructors of the program's variables.
class run_tasks::cache {
public:
  struct kept_run {
    grant_id grant = 0;
    std::unique_ptr<execution> code{};
  };

  explicit cache(std::size_t count_max) : count_max_{count_max} {}

  [[nodiscard]] kept_run take(std::string_view name) {
    const std::lock_guard guard{mutex_};
    return extract(name);
  }

  void put(kept_run run) {
    kept_run dropped;
    const std::lock_guard guard{mutex_};
    dropped = extract(run.code->name());
    runs_.push_front(std::move(run));
    by_name_.emplace(runs_.front().code->name(), runs_.begin());
    if (runs_.size() > count_max_) dropped = extract(runs_.back().code->name());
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
    has_more = add_page(task.read({{"what", "history"}}));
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

// Returns a result without the changes, or nullopt if the event does not fit the execution.
std::optional<item> advance_run(execution& code, const execution::body& body, run_request asked) {
  bool is_replaying = true;
  try {
    item out{boost::json::object{{"t", "result"}, {"verdict", "waiting"}}};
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

run_tasks::run_tasks(std::size_t cached_runs_max, code_warnings& warnings)
    : cache_{std::make_unique<cache>(cached_runs_max)}, warnings_{warnings} {}

run_tasks::~run_tasks() = default;

void run_tasks::run(const actor_kind& kind, worker_task& task) {
  try {
    task.send(answer(kind, task), /*is_last=*/true);
  } catch (const invalid_item& invalid) {
    task.send(stopped_run_result(invalid.what(), 0), /*is_last=*/true);
  }
}

item run_tasks::answer(const actor_kind& kind, worker_task& task) {
  if (!kind.workflow) throw invalid_item{"the worker's kind " + in_quotes(kind.name) + " is not a workflow"};
  const fields given{task.content()};
  auto [grant, code] = cache_->take(given.text("actor"));
  if (given.has("history")) {
    code = std::make_unique<execution>(std::string{given.text("actor")}, nullptr,
                                       workflows::code_rules{kind.is_strict, &kind.workflow->revisions});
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
  for (auto& text : code->take_warnings()) warnings_.add(kind.name, std::move(text));
  if (fields{*out}.text("verdict") == "waiting")
    cache_->put({parse_grant(given.text("grant")), std::move(code)});
  return std::move(*out);
}

}  // namespace posthorn::workers
