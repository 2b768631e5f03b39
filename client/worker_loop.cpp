#include "client/worker_loop.hpp"

#include "base/readable_text.hpp"
#include "client/node_loop.hpp"

#include <sysexits.h>

#include <cstdlib>
#include <map>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

const auto process_started_at = std::chrono::steady_clock::now();

class worker_loop final : public node_loop {
public:
  worker_loop(const worker_settings& settings, const worker_program& program)
      : node_loop{settings, nullptr}, program_{program}, threads_{program.handlers} {}

  // Handlers may use the variables of the caller, so the worker must not return while one runs.
  void await_handlers() {
    wait_up_to(3s, [this] { return threads_.schedule().running == 0; });
    if (const auto stuck = threads_.aborted_before(clock::now()); !stuck.empty())
      exit_for(stuck.front().actor);
  }

private:
  static constexpr auto check_interval = 40ms;  // of the token, and of handlers that do not end

  struct connection_state {
    bool is_debugged = false;
    clock::time_point checked_at = clock::now();
    std::optional<clock::time_point> drain_ends_at{};
  };

  [[nodiscard]] bool must_stop() const override { return program_.must_stop(); }
  void on_ended(const node_url&, const result<void>&) override { threads_.abort_all(); }
  void on_pause() override { exit_if_stuck(); }

  result<void> use(node_connection& node, boost::json::object greeting) override {
    state_ = {};
    node.greet(hello(std::move(greeting)));
    for (auto tasks = threads_.schedule(); !is_drained(node, tasks); tasks = threads_.schedule()) {
      if (auto passed = send_and_receive(node, tasks.queued != 0); !passed) return passed;
      if (node.polled_at() - state_.checked_at >= check_interval) run_checks(node);
    }
    node.add_output(/*returns_soon=*/false);
    // The close may block, and the node relies on the abort.
    threads_.abort_all();
    (void)node.socket.close();
    return {};
  }

  void run_checks(node_connection& node) {
    const auto now = state_.checked_at = node.polled_at();
    renew_token(node);
    if (!state_.is_debugged) {
      for (const auto& run : threads_.stop_hung_runs(now))
        warn("the code of " + in_quotes(one_line(run)) + " does not yield; the run is stopped");
    }
    exit_if_stuck();
  }

  [[nodiscard]] item hello(boost::json::object head) const {
    constexpr std::size_t credit_bytes = std::size_t{32} << 20;
    const boost::json::object limit{{"tasks", settings_.concurrency}, {"bytes", credit_bytes}};
    head["uptime"] = (clock::now() - process_started_at) / 1ms;
    head["features"] = boost::json::array{"workflow-controls", "capnp-kinds", "activities"};
    head["credit"] = boost::json::object{{"turns", limit}, {"queries", limit}, {"steps", limit}};
    head["manifest"] = 0;
    return {std::move(head), {program_.manifest}};
  }

  // Starts the drain when the worker has to stop.
  [[nodiscard]] bool is_drained(node_connection& node, const worker_threads::status& tasks) {
    if (!program_.must_stop()) return false;
    if (!node.is_welcomed()) return true;
    if (!state_.drain_ends_at) {
      state_.drain_ends_at = clock::now() + settings_.drain_timeout.value();
      node.outbox->add({boost::json::object{{"t", "drain"}}});
    }
    return tasks.queued + tasks.running == 0 || clock::now() >= *state_.drain_ends_at;
  }

  result<void> send_and_receive(node_connection& node, bool is_busy) {
    const auto received = node.send_and_receive(is_busy);
    if (!received) return received.error();
    threads_.set_start_deadline(node.deadline());
    return *received ? take_input(node) : result<void>{};
  }

  result<void> take_input(node_connection& node) {
    auto items = node.socket.take_items();
    if (!items) return items.error();
    for (auto& one : *items) {
      const fields given{one};
      if (!node.is_welcomed()) {
        on_welcome(node, given);
      } else if (given.text("t") == "token") {
        accept_token(node, given);
      } else {
        if (node.lower_silence_max(given)) threads_.set_start_deadline(node.deadline());
        threads_.on_item(std::move(one), node.outbox);
      }
    }
    return {};
  }

  void on_welcome(node_connection& node, const fields& welcome) {
    accept_welcome(node, welcome);
    state_.is_debugged = welcome.flag("debug");
    threads_.set_start_deadline(node.deadline());
    log("serving " + program_.title + " at " + node.origin);
  }

  // The call of an activity may block in a library that ignores the abort. Such calls count only when they take all
  // slots of their activity, or are as many as the credit.
  void exit_if_stuck() {
    const auto limit = settings_.stuck_limit.value();
    if (limit == 0ms) return;
    const auto stuck = threads_.aborted_before(clock::now() - limit);
    std::map<std::string_view, std::size_t> counts;
    for (const auto& one : stuck) {
      const auto kind = std::string_view{one.actor}.substr(0, one.actor.find('/'));
      const auto slots = program_.handlers.calls_at_once.find(kind);
      const bool fills_slots =
          slots != program_.handlers.calls_at_once.end() && ++counts[kind] >= slots->second;
      if (!one.is_call || fills_slots || stuck.size() >= settings_.concurrency) exit_for(one.actor);
    }
  }

  [[noreturn]] void exit_for(const std::string& actor) const {
    warn("the handler of " + in_quotes(one_line(actor)) +
         " was aborted, but does not end; this worker exits");
    std::_Exit(EX_SOFTWARE);
  }

  const worker_program& program_;
  worker_threads threads_;
  connection_state state_;
};

}  // namespace

result<void> run_worker(const worker_settings& settings, const worker_program& program) {
  if (settings.concurrency == 0) return refused("the concurrency of a worker must be at least 1");
  if (settings.drain_timeout.value() < 0ms || settings.stuck_limit.value() < 0ms)
    return refused("the drain_timeout and the stuck_limit of a worker must not be negative");
  const auto urls = node_urls_of(settings);
  if (!urls) return urls.error();
  worker_loop loop{settings, program};
  auto out = loop.stay_connected(*urls, "cannot serve at");
  loop.await_handlers();
  return out;
}

}  // namespace posthorn::workers
