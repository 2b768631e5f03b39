#include "client/worker_loop.hpp"

#include "base/backoff.hpp"
#include "base/readable_text.hpp"
#include "client/callback_guard.hpp"
#include "client/worker_socket.hpp"

#include <poll.h>
#include <sysexits.h>
#include <unistd.h>

#include <climits>
#include <cstdio>
#include <cstdlib>
#include <map>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

const auto process_started_at = std::chrono::steady_clock::now();

std::string default_worker_name() {
  if (const char* const process = std::getenv("POSTHORN_PROCESS"); process != nullptr && *process != 0)
    return process;
  std::array<char, HOST_NAME_MAX + 1> host{};
  ::gethostname(host.data(), HOST_NAME_MAX);
  return std::string{host.data()} + ':' + std::to_string(::getpid());
}

class worker_loop {
public:
  worker_loop(const worker_settings& settings, const worker_program& program)
      : settings_{settings}, program_{program}, threads_{program.handlers} {}

  result<void> stay_connected(const std::vector<node_url>& urls) {
    constexpr auto retry_min = 25ms, retry_max = 1000ms;
    auto delay = 0ms;
    for (auto attempt = first_attempt_of(settings_); !program_.must_stop(); ++attempt) {
      const auto& url = urls[attempt % urls.size()];
      const auto started_at = clock::now();
      const auto ended = serve(url, attempt / urls.size());
      threads_.abort_all();
      if (ended || program_.must_stop()) break;
      if (ended.error().code == errc::refused)
        return with_context("cannot serve at " + url.origin() + ": ", ended.error());
      if (std::exchange(failures_[url.origin()], ended.error().text) != ended.error().text)
        warn("no connection to " + url.origin() + ": " + ended.error().text + "; trying again");
      delay = next_backoff(clock::now() - started_at > retry_max ? 0ms : delay, retry_min, retry_max);
      wait_up_to(delay, program_.must_stop);
      exit_if_stuck();
    }
    return {};
  }

  // Handlers may use the variables of the caller, so the worker must not return while one runs.
  void await_handlers() {
    wait_up_to(3s, [this] { return threads_.schedule().running == 0; });
    if (const auto stuck = threads_.aborted_before(clock::now()); !stuck.empty())
      exit_for(stuck.front().actor);
  }

private:
  using clock = worker_threads::clock;
  // A stop is noticed within the idle interval. A result waits for others for at most the busy one.
  static constexpr auto idle_interval = 50ms, busy_interval = 1ms;

  struct connection {
    std::string origin;
    worker_socket socket{};
    std::shared_ptr<worker_outbox> outbox = std::make_shared<worker_outbox>();
    bool is_welcomed = false;
    std::chrono::milliseconds silence_max = 30s;  // 0: no limit
    clock::time_point heard_at = clock::now(), sent_at = clock::now();
    std::optional<clock::time_point> drain_ends_at{};
  };

  void log(const std::string& text) const {
    if (settings_.log) return call_guarded("log", settings_.log, text);
    (void)std::fputs(("posthorn: " + text + '\n').c_str(), stderr);
  }

  void warn(const std::string& text) const {
    settings_.warn ? call_guarded("warn", settings_.warn, text) : log(text);
  }

  static void wait_up_to(std::chrono::milliseconds time, const std::function<bool()>& is_over) {
    for (const auto end = clock::now() + time; !is_over() && clock::now() < end;)
      std::this_thread::sleep_for(10ms);
  }

  result<void> serve(const node_url& url, std::size_t first_address) try {
    auto login = login_for(settings_, url);
    // A file may be missing for a moment while its secret is rotated.
    if (!login) return was_welcomed_ ? overloaded(login.error().text) : login.error();
    login->address.first_address = first_address;
    connection node{url.origin()};
    if (auto opened = node.socket.open(url, login->address); !opened) return opened;
    node.outbox->add(hello(std::move(login->credentials)));
    for (auto tasks = threads_.schedule(); !is_drained(node, tasks); tasks = threads_.schedule()) {
      if (auto passed = send_and_receive(node, tasks.queued != 0); !passed) return passed;
      exit_if_stuck();
    }
    add_output(node, /*returns_soon=*/false);
    (void)node.socket.close();
    return {};
  } catch (const std::exception& e) {
    return error{errc::unreachable, e.what()};
  }

  [[nodiscard]] item hello(boost::json::object head) const {
    constexpr std::size_t credit_bytes = std::size_t{32} << 20;
    const boost::json::object limit{{"tasks", settings_.concurrency}, {"bytes", credit_bytes}};
    head["t"] = "hello";
    head["sdk"] = "c++";
    head["uptime"] = (clock::now() - process_started_at) / 1ms;
    head["name"] = settings_.name.empty() ? default_worker_name() : settings_.name;
    head["features"] = boost::json::array{"workflow-controls", "capnp-kinds", "activities"};
    head["credit"] = boost::json::object{{"turns", limit}, {"queries", limit}, {"steps", limit}};
    head["manifest"] = 0;
    return {std::move(head), {program_.manifest}};
  }

  // Starts the drain when the worker has to stop.
  [[nodiscard]] bool is_drained(connection& node, const worker_threads::status& tasks) const {
    if (!program_.must_stop()) return false;
    if (!node.is_welcomed) return true;
    if (!node.drain_ends_at) {
      node.drain_ends_at = clock::now() + settings_.drain_timeout.value();
      node.outbox->add({boost::json::object{{"t", "drain"}}});
    }
    return tasks.queued + tasks.running == 0 || clock::now() >= *node.drain_ends_at;
  }

  static void add_output(connection& node, bool returns_soon) {
    constexpr int beats_per_silence = 4;
    auto frames = node.outbox->take(returns_soon);
    if (frames.empty() && node.is_welcomed && node.silence_max != 0ms &&
        clock::now() - node.sent_at >= node.silence_max / beats_per_silence)
      frames.push_back(encode_frame({}));
    for (const auto& frame : frames) node.socket.add_frame(frame);
    if (!frames.empty()) node.sent_at = clock::now();
  }

  result<void> send_and_receive(connection& node, bool is_busy) {
    const bool was_blocked = node.socket.has_output();
    if (!was_blocked) add_output(node, is_busy);
    if (auto sent = node.socket.flush(); !sent) return sent;
    const bool is_blocked = was_blocked || node.socket.has_output();
    std::array<pollfd, 2> waiting{
        {{node.socket.socket(), static_cast<short>(is_blocked ? POLLIN | POLLOUT : POLLIN), 0},
         {node.outbox->wake_descriptor(), POLLIN, 0}}};
    (void)::poll(waiting.data(), is_blocked ? 1 : 2,
                 static_cast<int>((is_busy ? busy_interval : idle_interval).count()));
    const auto received = node.socket.receive_now();
    if (!received) return received.error();
    if (*received) return take_input(node);
    if (node.silence_max == 0ms || clock::now() - node.heard_at < node.silence_max) return {};
    return error{errc::unreachable,
                 "the node was silent for " + std::to_string(node.silence_max.count()) + " ms"};
  }

  result<void> take_input(connection& node) {
    node.heard_at = clock::now();
    auto items = node.socket.take_items();
    if (!items) return items.error();
    for (auto& one : *items) {
      if (std::exchange(node.is_welcomed, true)) {
        threads_.on_item(std::move(one), node.outbox);
        continue;
      }
      node.silence_max = time_span{std::chrono::milliseconds{fields{one}.number("silenceMax")}}.value();
      was_welcomed_ = true;
      failures_.clear();
      log("serving " + program_.title + " at " + node.origin);
    }
    return {};
  }

  // The call of an activity may block in a library that ignores the abort, so only many such calls count.
  void exit_if_stuck() {
    const auto limit = settings_.stuck_limit.value();
    if (limit == 0ms) return;
    const auto stuck = threads_.aborted_before(clock::now() - limit);
    for (const auto& one : stuck) {
      if (!one.is_call || stuck.size() >= settings_.concurrency) exit_for(one.actor);
    }
  }

  [[noreturn]] void exit_for(const std::string& actor) const {
    warn("the handler of " + in_quotes(one_line(actor)) +
         " was aborted, but does not end; this worker exits");
    std::_Exit(EX_SOFTWARE);
  }

  const worker_settings& settings_;
  const worker_program& program_;
  worker_threads threads_;
  std::map<std::string, std::string> failures_;  // since the last welcome, so that each is logged once
  bool was_welcomed_ = false;
};

}  // namespace

result<void> run_worker(const worker_settings& settings, const worker_program& program) {
  if (settings.concurrency == 0) return refused("the concurrency of a worker must be at least 1");
  if (settings.drain_timeout.value() < 0ms || settings.stuck_limit.value() < 0ms)
    return refused("the drain_timeout and the stuck_limit of a worker must not be negative");
  const auto urls = node_urls_of(settings);
  if (!urls) return urls.error();
  worker_loop loop{settings, program};
  auto out = loop.stay_connected(*urls);
  loop.await_handlers();
  return out;
}

}  // namespace posthorn::workers
