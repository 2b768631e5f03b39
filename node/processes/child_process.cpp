#include "node/processes/child_process.hpp"

#include <fcntl.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

std::vector<char*> null_terminated(std::vector<std::string>& words) {
  std::vector<char*> out(words.size() + 1, nullptr);
  std::ranges::transform(words, out.begin(), [](std::string& word) { return word.data(); });
  return out;
}

// Returns 0 or an error number.
int spawn_in_session(pid_t& id, const std::string& program, const process_setting& process, int output) {
  auto arguments = process.command;
  std::vector<std::string> variables;
  for (const auto& [name, value] : process.environment) variables.emplace_back(name + '=').append(value);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawn_file_actions_t files;
  posix_spawnattr_t attributes;
  int failed =
      std::max({::posix_spawn_file_actions_init(&files),
                ::posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO),
                ::posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO),
                ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0),
                ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1),
                ::posix_spawn_file_actions_addchdir_np(&files, process.directory.c_str()),
                ::posix_spawnattr_init(&attributes), ::posix_spawnattr_setsigmask(&attributes, &none),
                ::posix_spawnattr_setsigdefault(&attributes, &all),
                ::posix_spawnattr_setflags(
                    &attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF)});
  if (failed == 0) {
    failed = ::posix_spawn(&id, program.c_str(), &files, &attributes, null_terminated(arguments).data(),
                           null_terminated(variables).data());
  }
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  return failed;
}

// Linux signals the owner of one end of a pipe when the other end closes. A dying node closes both, in any
// order. Unlike PR_SET_PDEATHSIG, this also reaches a worker that a script or npm has started.
bool kill_group_on_close(const std::array<int, 2>& pipe, pid_t group) {
  return std::ranges::all_of(pipe, [group](int end) {
    return ::fcntl(end, F_SETOWN, -group) == 0 && ::fcntl(end, F_SETSIG, SIGKILL) == 0 &&
           ::fcntl(end, F_SETFL, O_ASYNC) == 0;
  });
}

}  // namespace

result<std::string> find_program_of(const process_setting& process) {
  std::error_code ignored;
  const auto directory = std::filesystem::absolute(process.directory, ignored);
  if (!std::filesystem::is_directory(directory, ignored))
    return refused("cannot find the directory " + process.directory);
  const auto is_program = [&ignored](const std::filesystem::path& file) {
    return std::filesystem::is_regular_file(file, ignored) && ::access(file.c_str(), X_OK) == 0;
  };
  const auto& name = process.command.front();
  if (name.find('/') != std::string::npos) {
    if (is_program(directory / name)) return (directory / name).string();
    return refused((directory / name).lexically_normal().string() + " is not an executable file");
  }
  const auto path = process.environment.find("PATH");
  std::istringstream folders{path == process.environment.end() ? "/usr/local/bin:/usr/bin:/bin"
                                                               : path->second};
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (const auto file = directory / folder / name; is_program(file)) return file.string();
  }
  return refused("cannot find the program " + name + " in PATH: give its path");
}

result<std::unique_ptr<child_process>> child_process::start(const process_setting& process) {
  const auto program = find_program_of(process);
  if (!program) return program.error();
  const auto failure = [&program](int number) {
    return refused("cannot start " + *program + ": " + std::generic_category().message(number));
  };
  std::unique_ptr<child_process> made{new child_process};
  if (::pipe2(made->output_.data(), O_CLOEXEC) != 0 || ::pipe2(made->lifeline_.data(), O_CLOEXEC) != 0)
    return failure(errno);
  pid_t id = 0;
  if (const int failed = spawn_in_session(id, *program, process, made->output_[1]); failed != 0)
    return failure(failed);
  made->id_ = id;
  if (!kill_group_on_close(made->lifeline_, id)) return failure(errno);
  ::close(std::exchange(made->output_[1], -1));
  // When memory runs out, the kernel should kill a worker before the node.
  std::ofstream{"/proc/" + std::to_string(id) + "/oom_score_adj"} << 1000;
  return made;
}

child_process::~child_process() {
  if (id_ != 0) {
    signal_group(SIGKILL);
    while (::waitpid(id_, nullptr, 0) < 0 && errno == EINTR) {
    }
  }
  for (const int end : {output_[0], output_[1], lifeline_[0], lifeline_[1]}) {
    if (end >= 0) ::close(end);
  }
}

int child_process::release_output() noexcept { return std::exchange(output_[0], -1); }

int child_process::open_exit_notice() const noexcept {
  return static_cast<int>(::syscall(SYS_pidfd_open, id_, 0));
}

void child_process::signal(int number) const noexcept { ::kill(id_, number); }

void child_process::signal_group(int number) const noexcept { ::kill(-id_, number); }

std::optional<std::string> child_process::exit_reason() const {
  siginfo_t status{};
  if (::waitid(P_PID, static_cast<id_t>(id_), &status, WEXITED | WNOHANG | WNOWAIT) != 0)
    return "the process has ended";
  if (status.si_pid == 0) return std::nullopt;
  const auto number = std::to_string(status.si_status);
  if (status.si_code == CLD_EXITED) return "the process exited with status " + number;
  const char* const name = ::sigabbrev_np(status.si_status);
  return "the process was ended by " + (name == nullptr ? "signal " + number : "SIG" + std::string{name});
}

std::uint64_t child_process::resident_size() const {
  std::uint64_t mapped = 0, resident = 0;
  std::ifstream{"/proc/" + std::to_string(id_) + "/statm"} >> mapped >> resident;
  return resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

}  // namespace posthorn
