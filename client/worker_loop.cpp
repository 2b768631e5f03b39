#include "client/worker_loop.hpp"

#include "base/readable_text.hpp"
#include "client/node_loop.hpp"

#include <sysexits.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <future>
#include <list>
#include <map>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

const auto process_started_at = std::chrono::steady_clock::now();

// Passes the tasks of one connection to the threads, and their results back.
class task_loop : public node_loop {
protected:
  task_loop(const worker_settings& settings, worker_threads& threads, interruption* ended_by,
            bool is_optional)
      : node_loop{settings, ended_by, is_optional}, threads_{threads} {}

  [[nodiscard]] virtual result<void> on_welcome(const node_connection& node, const fields& welcome) = 0;
  // Is asked during the drain. The worker `is_idle` if none of its connections has a task.
  [[nodiscard]] virtual bool may_close(bool is_idle) const = 0;
  virtual void on_check(clock::time_point) {}

  // It succeeds after the drain. The caller then closes the socket.
  [[nodiscard]] result<void> serve(node_connection& node, item hello) {
    constexpr auto check_interval = 40ms;  // of the token, and of handlers that do not end
    outbox_ = node.outbox;
    drain_ends_at_.reset();
    hello.head["uptime"] = (clock::now() - process_started_at) / 1ms;
    hello.head["features"] = boost::json::array{"workflow-controls", "capnp-kinds", "activities"};
    node.greet(hello);
    auto checked_at = clock::now();
    for (auto tasks = threads_.schedule(); !is_drained(node, tasks); tasks = threads_.schedule()) {
      if (auto passed = send_and_receive(node, tasks.queued != 0); !passed) return passed;
      if (node.polled_at() - checked_at < check_interval) continue;
      checked_at = node.polled_at();
      renew_token(node);
      on_check(checked_at);
    }
    node.add_output(/*returns_soon=*/false);
    // The close may block, and the node relies on the abort.
    abort_tasks();
    return {};
  }

  void abort_tasks() {
    if (const auto outbox = std::exchange(outbox_, nullptr)) threads_.abort_all(outbox.get());
  }

  worker_threads& threads_;

private:
  // Starts the drain when the loop has to stop.
  [[nodiscard]] bool is_drained(node_connection& node, const worker_threads::status& tasks) {
    if (!must_stop()) return false;
    if (!node.is_welcomed()) return true;
    if (!drain_ends_at_) {
      drain_ends_at_ = clock::now() + settings_.drain_timeout.value();
      node.outbox->add({boost::json::object{{"t", "drain"}}});
    }
    return may_close(tasks.queued + tasks.running == 0) || clock::now() >= *drain_ends_at_;
  }

  result<void> send_and_receive(node_connection& node, bool is_busy) {
    const auto received = node.send_and_receive(is_busy);
    if (!received) return received.error();
    node.outbox->start_deadline = node.deadline();
    return *received ? take_input(node) : result<void>{};
  }

  result<void> take_input(node_connection& node) {
    auto items = node.socket.take_items();
    if (!items) return items.error();
    for (auto& one : *items) {
      const fields given{one};
      if (!node.is_welcomed()) {
        accept_welcome(node, given);
        node.outbox->start_deadline = node.deadline();
        if (auto accepted = on_welcome(node, given); !accepted) return accepted;
      } else if (given.text("t") == "token") {
        accept_token(node, given);
      } else {
        if (node.lower_silence_max(given)) node.outbox->start_deadline = node.deadline();
        threads_.on_item(std::move(one), node.outbox);
      }
    }
    return {};
  }

  std::shared_ptr<worker_outbox> outbox_;  // null if the tasks of the last connection are aborted
  std::optional<clock::time_point> drain_ends_at_;
};

// Keeps a direct connection to one node, on its own thread. Other threads use only the public functions.
class direct_loop final : public task_loop {
public:
  direct_loop(const worker_settings& settings, const worker_program& program, worker_threads& threads,
              const node_url& url, boost::json::object joins)
      : task_loop{settings, threads, &ending_, /*is_optional=*/true},
        program_{program},
        joins_{std::move(joins)} {
    ended_ = std::async(std::launch::async, [this, url] { (void)stay_connected({url}, "cannot join"); });
  }
  ~direct_loop() override {
    end();
    ended_.wait();
  }

  // The loop then aborts its tasks, and closes its connection within a second.
  void end() noexcept { ending_.wish(); }
  [[nodiscard]] bool is_serving() const noexcept { return is_serving_; }
  [[nodiscard]] bool has_ended() const { return ended_.wait_for(0s) == std::future_status::ready; }

private:
  [[nodiscard]] bool must_stop() const override { return ending_.is_wished() || program_.must_stop(); }
  [[nodiscard]] bool may_close(bool is_idle) const override { return is_idle || ending_.is_wished(); }

  result<void> use(node_connection& node, boost::json::object hello) override {
    hello["joins"] = joins_;
    auto served = serve(node, {std::move(hello)});
    if (served) (void)node.socket.close();
    return served;
  }

  result<void> on_welcome(const node_connection&, const fields& welcome) override {
    if (!welcome.has("worker")) return refused("the node runs 0.5.0, which has no direct connections");
    is_serving_ = true;
    return {};
  }

  void on_ended(const node_url&, const result<void>&) override {
    abort_tasks();
    is_serving_ = false;
  }

  const worker_program& program_;
  const boost::json::object joins_;
  interruption ending_;
  std::atomic<bool> is_serving_ = false;
  std::future<void> ended_;
};

// Keeps the main connection. The direct connections begin and end with it.
class worker_loop final : public task_loop {
public:
  worker_loop(const worker_settings& settings, const worker_program& program, worker_threads& threads,
              const std::vector<node_url>& urls)
      : task_loop{settings, threads, nullptr, /*is_optional=*/false}, program_{program}, urls_{urls} {}

  // Handlers may use the variables of the caller, so the worker must not return while one runs.
  void await_handlers() {
    direct_.clear();
    wait_up_to(3s, [this] { return threads_.schedule().running == 0; });
    if (const auto stuck = threads_.aborted_before(clock::now()); !stuck.empty())
      exit_for(stuck.front().actor);
  }

private:
  [[nodiscard]] bool must_stop() const override { return program_.must_stop(); }
  // The other nodes take no results once the main connection has ended.
  [[nodiscard]] bool may_close(bool is_idle) const override { return is_idle && !serves_directly(); }
  void on_pause() override { exit_if_stuck(); }

  result<void> use(node_connection& node, boost::json::object hello) override {
    constexpr std::size_t credit_bytes = std::size_t{32} << 20;
    const boost::json::object limit{{"tasks", settings_.concurrency}, {"bytes", credit_bytes}};
    hello["credit"] = boost::json::object{{"turns", limit}, {"queries", limit}, {"steps", limit}};
    hello["manifest"] = 0;
    is_debugged_ = false;
    if (auto served = serve(node, {std::move(hello), {program_.manifest}}); !served) return served;
    for (auto& one : direct_) one.end();
    wait_up_to(1s, [this] { return !serves_directly(); });
    (void)node.socket.close();
    return {};
  }

  result<void> on_welcome(const node_connection& node, const fields& welcome) override {
    is_debugged_ = welcome.flag("debug");
    log("serving " + program_.title + " at " + node.origin);
    direct_.remove_if([](const direct_loop& one) { return one.has_ended(); });
    if (!welcome.has("joinKey")) return {};
    const boost::json::object joins{{"worker", welcome.text("worker")}, {"key", welcome.text("joinKey")}};
    for (const auto& url : urls_) {
      if (url.origin() != node.origin) direct_.emplace_back(settings_, program_, threads_, url, joins);
    }
    return {};
  }

  // Each direct connection aborts its own tasks after its last output, so that its node gets no result of the abort.
  void on_ended(const node_url&, const result<void>&) override {
    for (auto& one : direct_) one.end();
    abort_tasks();
  }

  void on_check(clock::time_point now) override {
    if (!is_debugged_) {
      for (const auto& run : threads_.stop_hung_runs(now))
        warn("the code of " + in_quotes(one_line(run)) + " does not yield; the run is stopped");
    }
    exit_if_stuck();
  }

  [[nodiscard]] bool serves_directly() const {
    return std::ranges::any_of(direct_, &direct_loop::is_serving);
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
  const std::vector<node_url>& urls_;
  std::list<direct_loop> direct_;  // Those of an earlier main connection may still be ending.
  bool is_debugged_ = false;
};

}  // namespace

result<void> run_worker(const worker_settings& settings, const worker_program& program) {
  if (settings.concurrency == 0) return refused("the concurrency of a worker must be at least 1");
  if (settings.drain_timeout.value() < 0ms || settings.stuck_limit.value() < 0ms)
    return refused("the drain_timeout and the stuck_limit of a worker must not be negative");
  const auto urls = node_urls_of(settings);
  if (!urls) return urls.error();
  // Each connection asks for its own tokens, but the function gets one call at a time.
  std::mutex token_mutex;
  auto shared = settings;
  if (settings.token) {
    shared.token = [&settings, &token_mutex] {
      const std::lock_guard guard{token_mutex};
      return settings.token();
    };
  }
  worker_threads threads{program.handlers};
  worker_loop loop{shared, program, threads, *urls};
  auto out = loop.stay_connected(*urls, "cannot serve at");
  loop.await_handlers();
  return out;
}

}  // namespace posthorn::workers
