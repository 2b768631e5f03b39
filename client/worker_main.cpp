#include "client/worker_main.hpp"

#include "base/exception_text.hpp"
#include "base/processors.hpp"
#include "base/program_hash.hpp"
#include "base/readable_text.hpp"
#include "client/worker_login.hpp"
#include "client/worker_loop.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/workers/worker_side/service_description.hpp"
#include "durable/workers/worker_side/task_runner.hpp"

#include <atomic>
#include <csignal>
#include <future>

namespace posthorn::workers {

namespace {

// Catches SIGTERM and SIGINT while any worker of this process wants them.
class stop_signals {
public:
  stop_signals() {
    const std::lock_guard guard{mutex_};
    if (user_count_++ != 0) return;
    has_arrived = false;
    struct sigaction action {};
    action.sa_handler = [](int) { has_arrived = true; };
    action.sa_flags = SA_RESTART;
    for (auto& [number, previous] : actions_) ::sigaction(number, &action, &previous);
  }
  ~stop_signals() {
    const std::lock_guard guard{mutex_};
    if (--user_count_ != 0) return;
    for (const auto& [number, previous] : actions_) ::sigaction(number, &previous, nullptr);
  }
  stop_signals(const stop_signals&) = delete;
  stop_signals& operator=(const stop_signals&) = delete;

  static inline std::atomic<bool> has_arrived = false;

private:
  static inline std::mutex mutex_;
  static inline unsigned user_count_ = 0;
  static inline std::array<std::pair<int, struct sigaction>, 2> actions_{{{SIGTERM, {}}, {SIGINT, {}}}};
};

// The manifest counts too, because a program may take the options of its kinds from its arguments.
result<std::string> hash_of_program(const std::string& manifest) {
  const auto program = hash_of_file("/proc/self/exe");
  if (!program) return refused("cannot read this program's file to name its release: set the release");
  return type_text(*program + std::hash<std::string_view>{}(manifest)).substr(6);
}

result<service_manifest> describe_release(const std::vector<std::shared_ptr<const actor_kind>>& kinds,
                                          const std::string& name) {
  auto out = describe_service(kinds, name.empty() ? std::to_string(kinds.front()->release) : name);
  if (!out || !name.empty()) return out;
  const auto hash = hash_of_program(manifest_text(*out));
  if (!hash) return hash.error();
  out->release += '-' + *hash;
  return out;
}

}  // namespace

result<void> serve_kinds(const worker_settings& settings,
                         const std::vector<std::shared_ptr<const actor_kind>>& kinds) {
  expects(!kinds.empty(), "a service has kinds");
  std::optional<stop_signals> signals;
  if (settings.handles_signals) signals.emplace();
  const auto manifest = describe_release(kinds, release_name_of(settings));
  if (!manifest) return manifest.error();
  task_runner runner{kinds, settings.cached_runs_max, manifest->release};
  worker_program program{
      .title = "the release " + in_quotes(manifest->release) + " of " + in_quotes(manifest->service),
      .manifest = manifest_text(*manifest),
      .handlers = {.run = [&runner](worker_task& task) { runner.run(task); },
                   .width = settings.threads != 0 ? settings.threads : processors_at_hand()},
      .must_stop = [&] { return settings.stop.stop_requested() || (signals && stop_signals::has_arrived); }};
  for (const auto& kind : kinds) {
    if (kind->may_wait || kind->is_activity()) program.handlers.blocking_kinds.insert(kind->name);
  }
  for (const auto& kind : manifest->kinds) {
    if (kind.is_workflow) program.handlers.run_timeouts.emplace(kind.name, kind.timeout);
    if (kind.is_activity && kind.concurrency > 0)
      program.handlers.calls_at_once.emplace(kind.name, static_cast<std::size_t>(kind.concurrency));
  }
  // OpenSSL may raise SIGPIPE. A thread of its own leaves the caller's signal mask alone.
  const auto without_sigpipe = [&]() -> result<void> {
    sigset_t blocked{};
    ::sigaddset(&blocked, SIGPIPE);
    ::pthread_sigmask(SIG_BLOCK, &blocked, nullptr);
    try {
      return run_worker(settings, program);
    } catch (...) {
      return refused("the worker has failed: " + current_exception_text());
    }
  };
  return std::async(std::launch::async, without_sigpipe).get();
}

}  // namespace posthorn::workers
