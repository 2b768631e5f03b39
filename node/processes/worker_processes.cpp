#include "node/processes/worker_processes.hpp"

#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "net/event_loop.hpp"
#include "node/processes/run_connection.hpp"
#include "node/processes/supervised_program.hpp"

#include <unistd.h>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <future>
#include <map>
#include <mutex>
#include <thread>
#include <utility>

namespace posthorn {

class worker_processes::state {
public:
  explicit state(node_log& log) : log_{log} {}

  void open(broker& node, result<std::string> url) {
    const std::lock_guard guard{mutex_};
    node_ = &node;
    url_ = std::move(url);
    is_open_ = true;
  }

  void configure(std::vector<process_setting> wanted) {
    const std::lock_guard guard{mutex_};
    if (!is_open_ || (wanted.empty() && !thread_.joinable())) return;
    post([this, all = std::move(wanted)] { reconcile(all); });
  }

  void serve_command(int descriptor) {
    const std::lock_guard guard{mutex_};
    if (is_open_) return post([this, descriptor] { accept(descriptor); });
    ::close(descriptor);
  }

  [[nodiscard]] std::chrono::milliseconds stop_timeout() const noexcept { return stop_timeout_; }

  void stop() {
    {
      const std::lock_guard guard{mutex_};
      if (!std::exchange(is_open_, false) || !thread_.joinable()) return;
    }
    std::promise<void> removed;
    post([this, &removed] {
      url_ = refused("the node is stopping");
      while (!programs_.empty()) remove(programs_.begin(), run_reply::node_stopped);
      removed.set_value();
    });
    removed.get_future().wait();
    if (tree_ != nullptr) {
      // An operator's restart of the supervisor discards the request.
      do {
        tree_->shut_down();
      } while (!tree_->wait_until_finished(std::chrono::seconds{1}));
    }
    post([this] { close_connections(); });
    work_.reset();
    thread_.join();
    tree_.reset();
  }

private:
  struct entry {
    std::shared_ptr<supervised_program> program;
    std::shared_ptr<run_connection> command;  // null for a program of the configuration file
  };
  using program_map = std::map<std::string, entry>;

  void post(std::function<void()> work) {
    boost::asio::post(io_, std::move(work));
    if (thread_.joinable()) return;
    // The node may have inherited SIG_IGN, which would discard the exit status of its children.
    std::signal(SIGCHLD, SIG_DFL);
    thread_ = std::thread{[this] {
      net::run_event_loop(io_, [this](const std::string& what) {
        log_.write(log_level::error, "supervising worker processes has failed: " + what);
      });
    }};
  }

  // Any other variable of the node may be a secret.
  [[nodiscard]] process_setting with_node_variables(process_setting process) const {
    for (const char* name : {"PATH", "HOME", "USER", "LANG", "LC_ALL", "TZ", "TMPDIR"}) {
      if (const char* const value = std::getenv(name)) process.environment.emplace(name, value);
    }
    process.environment.emplace("PYTHONUNBUFFERED", "1");
    if (url_) process.environment.emplace("POSTHORN_URL", *url_);
    return process;
  }

  void reconcile(const std::vector<process_setting>& wanted) {
    std::map<std::string, process_setting> missing;
    for (const auto& one : wanted) missing.emplace(one.name, with_node_variables(one));
    for (auto next = programs_.begin(); next != programs_.end();) {
      const auto running = next++;
      if (running->second.command != nullptr) continue;
      const auto found = missing.find(running->first);
      if (found != missing.end() && found->second == running->second.program->setting())
        missing.erase(found);
      else
        remove(running, run_reply::stopped);
    }
    for (const auto& [name, process] : missing) {
      if (const auto added = add(process, nullptr); !added)
        log_.write(log_level::warning,
                   "the process " + in_quotes(name) + " is not started: " + added.error().text);
    }
  }

  void accept(int descriptor) {
    using local = boost::asio::local::stream_protocol;
    const auto command = std::make_shared<run_connection>(local::socket{io_, local{}, descriptor});
    std::erase_if(connections_, [](const auto& one) { return one.expired(); });
    connections_.push_back(command);
    command->read_request([this, command](const process_setting& process) {
      if (const auto added = add(with_node_variables(process), command); !added)
        return command->send(run_reply::refused, added.error().text);
      log_.audit("posthorn workers run starts " + process.command.front() + " as " + in_quotes(process.name),
                 {});
      command->await_leave([this, command, name = process.name] {
        const auto found = programs_.find(name);
        if (found != programs_.end() && found->second.command == command) remove(found, run_reply::stopped);
      });
    });
  }

  void close_connections() const {
    for (const auto& one : connections_) {
      if (const auto left = one.lock()) left->close();
    }
  }

  result<void> add(const process_setting& process, const std::shared_ptr<run_connection>& command) {
    if (!url_) return url_.error();
    if (programs_.contains(process.name))
      return refused("the node already runs a program named " + in_quotes(process.name) +
                     ": choose another name");
    // A command reports this mistake at once. A configured program may still be installed, and is retried.
    if (const auto found = find_program_of(process); !found && command != nullptr) return found.error();
    if (tree_ == nullptr) join_tree();
    stop_timeout_ = std::max(stop_timeout_.load(), process.stop_timeout);
    const auto program = std::make_shared<supervised_program>(io_, node_->context(), log_, process);
    if (command != nullptr)
      program->on_line = [command](const std::string& line) { command->send(run_reply::output, line); };
    programs_.emplace(process.name, entry{program, command});
    program->add_to(*tree_);
    return {};
  }

  void remove(program_map::iterator which, run_reply last_reply) {
    const auto removed = std::move(which->second);
    programs_.erase(which);
    removed.program->remove_from(*tree_, [command = removed.command, last_reply] {
      if (command != nullptr) command->send(last_reply, {});
    });
  }

  void join_tree() {
    auto on_event = [this, forward = node_->context().on_supervision_event](const supervision_event& event) {
      forward(event);
      boost::asio::post(io_, [this, event] { notify_command(event); });
    };
    tree_ = supervisor::make(node_->system(),
                             {.how = strategy::dynamic, .intensity = node_context::restart_limit}, {},
                             std::move(on_event))
                .value();
    child_definition all;
    all.spec.name = supervised_program::supervisor_name;
    all.spec.restart = restart_kind::transient;
    all.as_supervisor = tree_;
    node_->tree().add(std::move(all));
  }

  void notify_command(const supervision_event& event) const {
    const auto child = event.path.substr(event.path.rfind('/') + 1);
    const auto found = programs_.find(child.substr(0, child.rfind('.')));
    if (found == programs_.end() || found->second.command == nullptr) return;
    auto& command = *found->second.command;
    if (event.kind == supervisor_effects::event_kind::failed)
      command.send(run_reply::output, event.path + " has failed: " + event.why.reason);
    if (event.kind == supervisor_effects::event_kind::gave_up)
      command.send(run_reply::output,
                   event.path + " is given up until `posthorn actors restart " + event.path + '`');
  }

  node_log& log_;
  boost::asio::io_context io_{1};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{io_.get_executor()};
  std::atomic<std::chrono::milliseconds> stop_timeout_{std::chrono::milliseconds{0}};

  std::mutex mutex_;  // guards the next two until the stop
  bool is_open_ = false;
  std::thread thread_;

  // After `open`, only the thread changes these.
  broker* node_ = nullptr;
  result<std::string> url_{std::string{}};
  std::shared_ptr<supervisor> tree_;
  program_map programs_;
  std::vector<std::weak_ptr<run_connection>> connections_;
};

worker_processes::worker_processes(node_log& log) : state_{std::make_unique<state>(log)} {}

worker_processes::~worker_processes() = default;

void worker_processes::open(broker& node, result<std::string> url) { state_->open(node, std::move(url)); }

void worker_processes::configure(std::vector<process_setting> wanted) {
  state_->configure(std::move(wanted));
}

void worker_processes::serve_command(int descriptor) { state_->serve_command(descriptor); }

std::chrono::milliseconds worker_processes::stop_timeout() const noexcept { return state_->stop_timeout(); }

void worker_processes::stop() { state_->stop(); }

}  // namespace posthorn
