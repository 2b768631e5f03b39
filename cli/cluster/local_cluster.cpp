#include "cli/cluster/local_cluster.hpp"

#include "cli/cluster/local_nodes.hpp"
#include "cli/terminal/text_table.hpp"
#include "persist/lmdb/directory_lock.hpp"
#include "persist/lmdb/file_system.hpp"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/signal_set.hpp>

#include <algorithm>
#include <array>
#include <csignal>
#include <list>

namespace posthorn {
namespace {

// The daemon lies beside this program, or else on the PATH.
std::string daemon_program() {
  std::error_code failure;
  const auto beside = std::filesystem::read_symlink("/proc/self/exe", failure).replace_filename("posthornd");
  return !failure && ::access(beside.c_str(), X_OK) == 0 ? beside.string() : "posthornd";
}

// Variables that are meant for another node of this machine would count more than the files.
std::vector<char*> environment_of_local_nodes() {
  std::vector<char*> out;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text{*entry};
    const bool is_foreign =
        text.starts_with("POSTHORN_") || text.starts_with("RABBITMQ_") || text.starts_with("NOTIFY_SOCKET=");
    if (!is_foreign || text.starts_with("POSTHORN_LOG_LEVEL=")) out.push_back(*entry);
  }
  out.push_back(nullptr);
  return out;
}

class local_cluster {
public:
  local_cluster(const command_context& context, const local_cluster_plan& plan)
      : context_{context}, plan_{plan} {}

  exit_code run(const std::vector<local_node>& nodes) {
    for (const auto& one : nodes) {
      if (const auto started = spawn(children_.emplace_back(one, io_)); !started) {
        give_up(started.error());
        break;
      }
    }
    if (any_runs()) wait_for_signal();
    io_.run();
    if (failure_) return context_.fail(*failure_);
    context_.out << "The cluster has stopped. Its data stays in " << printable(plan_.directory) << ".\n";
    return exit_code::ok;
  }

private:
  struct child {
    child(local_node as, boost::asio::io_context& io) : node{std::move(as)}, output{io}, log{io} {}

    local_node node;
    pid_t process = 0;  // 0: it does not run
    boost::asio::posix::stream_descriptor output, log;
    std::array<char, 4096> output_read{}, log_read{};
    std::string line;
    bool is_ready = false;
  };

  result<void> spawn(child& one) {
    std::string program = daemon_program(), flag = "--config", file = one.node.settings_file.string();
    const std::array<char*, 4> arguments{program.data(), flag.data(), file.data(), nullptr};
    const auto environment = environment_of_local_nodes();
    const auto cannot = [] {
      return overloaded("cannot start a node: " + std::generic_category().message(errno));
    };
    std::vector<boost::asio::posix::stream_descriptor> their_ends;
    for (auto* ours : {&one.output, &one.log}) {
      std::array<int, 2> ends{};
      if (::pipe2(ends.data(), O_CLOEXEC) != 0) return cannot();
      ours->assign(ends[0]);
      their_ends.emplace_back(io_, ends[1]);
    }
    const pid_t parent = ::getpid(), made = ::fork();
    if (made < 0) return cannot();
    if (made == 0) {
      // Ctrl+C reaches only the parent, since a second signal would end a node at once. No node outlives it.
      std::signal(SIGTERM, SIG_DFL);
      ::setpgid(0, 0);
      ::prctl(PR_SET_PDEATHSIG, SIGTERM);
      ::dup2(their_ends[0].native_handle(), STDOUT_FILENO);
      ::dup2(their_ends[1].native_handle(), STDERR_FILENO);
      if (::getppid() == parent) ::execvpe(arguments[0], arguments.data(), environment.data());
      ::_exit(not_executed);
    }
    one.process = made;
    read_output(one);
    read_log(one);
    return {};
  }

  // A node writes to its standard output only to say that it is ready.
  void read_output(child& one) {
    one.output.async_read_some(boost::asio::buffer(one.output_read),
                               [this, &one](boost::system::error_code ended, std::size_t) {
                                 if (ended) return;
                                 if (!std::exchange(one.is_ready, true) && are_all_ready() && !is_stopping_)
                                   show_addresses();
                                 read_output(one);
                               });
  }

  void read_log(child& one) {
    one.log.async_read_some(boost::asio::buffer(one.log_read),
                            [this, &one](boost::system::error_code ended, std::size_t size) {
                              constexpr std::size_t line_size_max = 65536;
                              for (const char next : std::string_view{one.log_read.data(), size}) {
                                if (next != '\n') one.line += next;
                                if (next == '\n' || one.line.size() == line_size_max)
                                  tell(one, std::exchange(one.line, {}));
                              }
                              if (!ended) return read_log(one);
                              if (!one.line.empty()) tell(one, one.line);
                              on_ended(one);
                            });
  }

  void tell(const child& one, const std::string& line) {
    context_.err << one.node.name + " | " + printable(line) + '\n' << std::flush;
  }

  void on_ended(child& one) {
    int status = 0;
    while (::waitpid(one.process, &status, 0) < 0 && errno == EINTR) {
    }
    one.process = 0;
    if (!any_runs()) signals_.cancel();
    if (is_stopping_) return;
    if (WIFEXITED(status) && WEXITSTATUS(status) == not_executed)
      return give_up(refused("cannot run posthornd: install it beside posthorn, or on the PATH"));
    if (!are_all_ready()) return give_up(refused(one.node.name + " could not start: see its output above"));
    if (!any_runs()) return give_up(refused("all nodes have exited"));
    tell(one, "has exited; the others keep running. `posthornd --config " + one.node.settings_file.string() +
                  "` starts it again");
  }

  void show_addresses() {
    using enum text_table::align;
    text_table table{{{"NODE", left}, {"AMQP", left}, {"DASHBOARD AND API", left}, {"PROCESS", left}}};
    for (const auto& one : children_)
      table.add_row({one.node.name, "amqp://" + one.node.amqp(), "http://" + one.node.management(),
                     std::to_string(one.process)});
    const auto& first = children_.front().node;
    context_.out << "\nThe cluster is ready; Ctrl+C stops it."
                 << (first.port == plan_.port ? "" : " The default ports are in use, so it uses these:")
                 << "\n\n"
                 << table.to_string(context_.screen) << "\nUser  guest, with the password guest\nData  "
                 << printable(plan_.directory) << "\nTry   posthorn --url http://" << first.management()
                 << " cluster status\n\n"
                 << std::flush;
  }

  void wait_for_signal() {
    signals_.async_wait([this](boost::system::error_code aborted, int) {
      if (aborted || !any_runs()) return;
      stop_all();
      wait_for_signal();
    });
  }

  void give_up(const error& why) {
    failure_ = why;
    stop_all();
  }

  // A node that somebody has frozen stops, too.
  void stop_all() {
    is_stopping_ = true;
    for (const auto& one : children_) {
      if (one.process == 0) continue;
      ::kill(one.process, SIGTERM);
      ::kill(one.process, SIGCONT);
    }
  }

  [[nodiscard]] bool any_runs() const {
    return std::any_of(children_.begin(), children_.end(), [](const child& one) { return one.process != 0; });
  }
  [[nodiscard]] bool are_all_ready() const {
    return std::all_of(children_.begin(), children_.end(), [](const child& one) { return one.is_ready; });
  }

  static constexpr int not_executed = 127;
  const command_context& context_;
  const local_cluster_plan& plan_;
  boost::asio::io_context io_{1};
  boost::asio::signal_set signals_{io_, SIGINT, SIGTERM, SIGHUP};
  std::list<child> children_;
  std::optional<error> failure_;
  bool is_stopping_ = false;
};

}  // namespace

exit_code run_local_cluster(const command_context& context, const local_cluster_plan& plan) {
  std::error_code failure;
  make_private_directory(plan.directory, failure);
  if (failure)
    return context.fail(refused("cannot create " + plan.directory + ": " + failure.message() +
                                "; choose another --data-dir"));
  const auto lock = directory_lock::take(plan.directory);
  if (!lock) return context.fail(lock.error());
  const auto nodes = lay_out_nodes(plan);
  if (!nodes) return context.fail(nodes.error());
  return local_cluster{context, plan}.run(*nodes);
}

}  // namespace posthorn
