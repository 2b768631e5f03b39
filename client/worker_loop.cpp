#include "client/worker_loop.hpp"

#include "base/backoff.hpp"
#include "base/readable_text.hpp"
#include "client/callback_guard.hpp"
#include "client/worker_socket.hpp"
#include "client/worker_token.hpp"

#include <poll.h>
#include <sysexits.h>
#include <unistd.h>

#include <algorithm>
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
      do {
        exit_if_stuck();
        wait_up_to(idle_interval, [this] { return !token_.is_fetching(); });
      } while (token_.is_fetching() && !program_.must_stop());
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
  static constexpr auto check_interval = 40ms;  // of the token, and of handlers that do not end

  struct connection {
    std::string origin;
    worker_socket socket{};
    std::shared_ptr<worker_outbox> outbox = std::make_shared<worker_outbox>();
    bool is_welcomed = false, is_debugged = false, takes_warnings = false;
    std::size_t sent_warning_count = 0;
    // The longest silence of the node, which a task may lower, and that of this worker. 0: no limit.
    std::chrono::milliseconds silence_max = 30s, own_silence_max = 0ms;
    clock::time_point heard_at = clock::now(), sent_at = heard_at, polled_at = heard_at,
                      checked_at = heard_at;
    // The longest time between two reads since the socket was last empty. Its input may have waited that long,
    // so `heard_at` is earlier by this time.
    clock::duration pause_max{};
    std::optional<clock::time_point> drain_ends_at{};

    // The connection counts as lost from then on, whatever its socket still holds.
    [[nodiscard]] clock::time_point deadline() const {
      constexpr auto never = clock::time_point::max();
      return std::min(silence_max == 0ms ? never : heard_at + silence_max,
                      own_silence_max == 0ms ? never : sent_at + own_silence_max);
    }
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
    const bool rotates = !login->rotating_token.empty();
    const worker_token::source next = [&settings = settings_, url] { return next_token(settings, url); };
    token_.reset(rotates ? next : nullptr, login->rotating_token);
    connection node{url.origin()};
    if (auto opened = node.socket.open(url, login->address); !opened) return opened;
    auto ended = serve_on(node, std::move(login->credentials));
    // The token's source may not have rotated it yet.
    if (!ended && rotates && was_welcomed_ && node.socket.is_login_refused())
      return overloaded(ended.error().text);
    return ended;
  } catch (const std::exception& e) {
    return error{errc::unreachable, e.what()};
  }

  result<void> serve_on(connection& node, boost::json::object credentials) {
    node.heard_at = node.polled_at = clock::now();
    node.outbox->add(hello(std::move(credentials)));
    for (auto tasks = threads_.schedule(); !is_drained(node, tasks); tasks = threads_.schedule()) {
      if (auto passed = send_and_receive(node, tasks.queued != 0); !passed) return passed;
      if (node.polled_at - node.checked_at >= check_interval) run_checks(node);
    }
    report_warnings(node);
    add_output(node, /*returns_soon=*/false);
    // The close may block, and the node relies on the abort.
    threads_.abort_all();
    (void)node.socket.close();
    return {};
  }

  void run_checks(connection& node) {
    const auto now = node.checked_at = node.polled_at;
    if (const auto renewal = token_.poll(now)) node.outbox->add(*renewal);
    if (!node.is_debugged) {
      for (const auto& run : threads_.stop_hung_runs(now))
        warn("the code of " + in_quotes(one_line(run)) + " does not yield; the run is stopped");
    }
    report_warnings(node);
    exit_if_stuck();
  }

  void report_warnings(connection& node) {
    if (program_.warnings == nullptr) return;
    for (const auto& one : program_.warnings->take_after(logged_warning_count_)) {
      warn("the code of " + in_quotes(fields{one}.text("kind")) +
           " may give a wrong result: " + std::string{fields{one}.text("text")});
    }
    if (!node.takes_warnings) return;
    for (const auto& one : program_.warnings->take_after(node.sent_warning_count)) node.outbox->add(one);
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
    if (frames.empty() && node.own_silence_max != 0ms &&
        clock::now() - node.sent_at >= node.own_silence_max / beats_per_silence)
      frames.push_back(encode_frame({}));
    for (const auto& frame : frames) node.socket.add_frame(frame);
    if (!frames.empty()) node.sent_at = clock::now();
  }

  [[nodiscard]] static result<void> check_silence(const connection& node, clock::time_point now) {
    if (now < node.deadline()) return {};
    if (const auto pause = std::max(node.pause_max, now - node.polled_at); pause >= node.silence_max / 2)
      return error{errc::unreachable, "this process was paused for " + std::to_string(pause / 1ms) + " ms"};
    return error{errc::unreachable,
                 "the node was silent for " + std::to_string(node.silence_max.count()) + " ms"};
  }

  result<void> send_and_receive(connection& node, bool is_busy) {
    const auto began_at = clock::now();
    if (auto alive = check_silence(node, began_at); !alive) return alive;
    const bool was_blocked = node.socket.has_output();
    // A node that does not read its socket excuses the worker's silence.
    if (was_blocked) node.sent_at = began_at;
    if (!was_blocked) add_output(node, is_busy);
    if (auto sent = node.socket.flush(); !sent) return sent;
    const bool is_blocked = was_blocked || node.socket.has_output();
    std::array<pollfd, 2> waiting{
        {{node.socket.socket(), static_cast<short>(is_blocked ? POLLIN | POLLOUT : POLLIN), 0},
         {node.outbox->wake_descriptor(), POLLIN, 0}}};
    const auto time_left = std::chrono::ceil<std::chrono::milliseconds>(node.deadline() - began_at);
    (void)::poll(waiting.data(), is_blocked ? 1 : 2,
                 static_cast<int>(std::min(is_busy ? busy_interval : idle_interval, time_left).count()));
    const auto received = node.socket.receive_now();
    if (!received) return received.error();
    const auto now = clock::now();
    if (auto alive = check_silence(node, now); !alive) return alive;
    const auto pause = now - std::exchange(node.polled_at, now);
    node.pause_max = *received ? std::max(node.pause_max, pause) : clock::duration{};
    if (*received) node.heard_at = std::max(node.heard_at, now - node.pause_max);
    threads_.set_start_deadline(node.deadline());
    return *received ? take_input(node) : result<void>{};
  }

  result<void> take_input(connection& node) {
    auto items = node.socket.take_items();
    if (!items) return items.error();
    for (auto& one : *items) {
      const fields given{one};
      if (!node.is_welcomed) {
        on_welcome(node, given);
        node.takes_warnings = has_feature(one, "warnings");
      } else if (given.text("t") == "token") {
        token_.on_answer(given, node.polled_at);
      } else {
        lower_silence_max(node, given);
        threads_.on_item(std::move(one), node.outbox);
      }
    }
    return {};
  }

  void on_welcome(connection& node, const fields& welcome) {
    node.is_welcomed = was_welcomed_ = true;
    node.is_debugged = welcome.flag("debug");
    node.silence_max = node.own_silence_max = silence_max_in(welcome);
    // The node does not count the time of the login and the registration.
    node.sent_at = node.heard_at;
    threads_.set_start_deadline(node.deadline());
    token_.on_welcome(welcome, node.polled_at);
    failures_.clear();
    log("serving " + program_.title + " at " + node.origin);
  }

  [[nodiscard]] static bool has_feature(const item& welcome, std::string_view name) {
    const auto* const all = welcome.head.if_contains("features");
    const auto is_wanted = [name](const boost::json::value& one) {
      return one.is_string() && one.get_string() == name;
    };
    return all != nullptr && all->is_array() && std::ranges::any_of(all->get_array(), is_wanted);
  }

  void lower_silence_max(connection& node, const fields& task) {
    const auto limit = silence_max_in(task);
    if (limit == 0ms || (node.silence_max != 0ms && limit >= node.silence_max)) return;
    node.silence_max = limit;
    threads_.set_start_deadline(node.deadline());
  }

  [[nodiscard]] static std::chrono::milliseconds silence_max_in(const fields& given) {
    return time_span{std::chrono::milliseconds{given.number_or("silenceMax")}}.value();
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
      const auto slots = program_.calls_at_once.find(kind);
      const bool fills_slots = slots != program_.calls_at_once.end() && ++counts[kind] >= slots->second;
      if (!one.is_call || fills_slots || stuck.size() >= settings_.concurrency) exit_for(one.actor);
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
  worker_token token_{[this](const std::string& text) { warn(text); }};
  std::map<std::string, std::string> failures_;  // since the last welcome, so that each is logged once
  bool was_welcomed_ = false;
  std::size_t logged_warning_count_ = 0;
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
