#include "base/key_sources.hpp"

#include "base/master_keys.hpp"
#include "base/secret_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <system_error>

namespace posthorn {

namespace {

constexpr int key_poll_milliseconds = 20;

error key_system_error(int code) { return refused(std::generic_category().message(code)); }

// The shell gets its own process group, default signal handling, and none of the node's files but stderr.
result<pid_t> spawn_key_command(std::string command, int output) {
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  ::posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  sigset_t signals;
  ::sigemptyset(&signals);
  ::posix_spawnattr_setsigmask(&attributes, &signals);
  ::sigfillset(&signals);
  ::posix_spawnattr_setsigdefault(&attributes, &signals);
  ::posix_spawnattr_setflags(&attributes,
                             POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  std::string shell = "/bin/sh", option = "-c";
  const std::array<char*, 4> arguments{shell.data(), option.data(), command.data(), nullptr};
  pid_t child = 0;
  const int failed = ::posix_spawn(&child, shell.c_str(), &files, &attributes, arguments.data(), environ);
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  if (failed != 0) return key_system_error(failed);
  return child;
}

// Reads one source.
class key_reader {
public:
  key_reader(std::chrono::milliseconds timeout, const std::atomic<bool>* is_cancelled)
      : deadline_{std::chrono::steady_clock::now() + timeout}, is_cancelled_{is_cancelled} {}

  result<void> read_file(const std::filesystem::path& path) {
    const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (file < 0) return key_system_error(errno);
    auto read = check_private_file(file);
    if (read) read = read_to_end(file);
    ::close(file);
    return read;
  }

  result<void> run(const std::string& command) {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return key_system_error(errno);
    const auto child = spawn_key_command(command, ends[1]);
    ::close(ends[1]);
    auto read = child ? read_to_end(ends[0]) : result<void>{child.error()};
    ::close(ends[0]);
    if (read) return await_exit(*child);
    if (child) kill_group(*child);
    return read;
  }

  [[nodiscard]] std::string_view text() const noexcept { return {buffer_.data(), size_}; }

private:
  static constexpr std::size_t size_max = 16'384;

  static error timed_out() { return refused("it did not finish in time"); }
  static void kill_group(pid_t child) {
    ::kill(-child, SIGKILL);
    while (::waitpid(child, nullptr, 0) < 0 && errno == EINTR) {
    }
  }

  [[nodiscard]] bool may_wait() const {
    return std::chrono::steady_clock::now() < deadline_ && (is_cancelled_ == nullptr || !*is_cancelled_);
  }

  result<void> read_to_end(int file) {
    while (may_wait()) {
      if (pollfd wanted{file, POLLIN, 0}; ::poll(&wanted, 1, key_poll_milliseconds) <= 0) continue;
      const auto count = ::read(file, buffer_.data() + size_, buffer_.size() - size_);
      if (count == 0) return {};
      if (count < 0 && errno != EINTR && errno != EAGAIN) return key_system_error(errno);
      if (count > 0) size_ += static_cast<std::size_t>(count);
      if (size_ > size_max) return refused("it has more than 16 KiB, so it is not a list of keys");
    }
    return timed_out();
  }

  [[nodiscard]] result<void> await_exit(pid_t child) const {
    for (; may_wait(); ::poll(nullptr, 0, key_poll_milliseconds)) {
      int status = 0;
      const auto ended = ::waitpid(child, &status, WNOHANG);
      if (ended == 0) continue;
      if (ended < 0) return key_system_error(errno);
      if (status == 0) return {};
      return refused(WIFEXITED(status) ? "it exited with status " + std::to_string(WEXITSTATUS(status))
                                       : "it was killed by signal " + std::to_string(WTERMSIG(status)));
    }
    kill_group(child);
    return timed_out();
  }

  std::chrono::steady_clock::time_point deadline_;
  const std::atomic<bool>* is_cancelled_;
  std::string buffer_ = std::string(size_max + 1, '\0');
  wipe_guard wipe_{buffer_};
  std::size_t size_ = 0;
};

error key_source_error(errc code, const std::string& source, const error& why) {
  return {code, "cannot read the master key from " + source + ": " + why.text, error_detail::master_key};
}

}  // namespace

result<master_keys> read_master_keys(const key_sources& from, const std::atomic<bool>* is_cancelled) {
  master_keys out;
  const auto add_file = [&](const std::filesystem::path& path) -> result<void> {
    key_reader reader{from.timeout, is_cancelled};
    auto read = reader.read_file(path);
    if (read) read = out.add(reader.text());
    if (!read) return key_source_error(errc::refused, path.string(), read.error());
    return {};
  };
  for (const auto& path : from.files) {
    if (auto added = add_file(path); !added) return added.error();
  }
  if (!from.command.empty()) {
    key_reader reader{from.timeout, is_cancelled};
    auto read = reader.run(from.command);
    if (read) read = out.add(reader.text());
    if (!read) return key_source_error(errc::unreachable, "store.key_command", read.error());
  }
  if (const char* folder = ::secure_getenv("CREDENTIALS_DIRECTORY"); folder != nullptr && *folder != '\0') {
    const auto path = std::filesystem::path{folder} / "posthorn.key";
    if (std::error_code unknown; !std::filesystem::exists(path, unknown) && !unknown) return out;
    if (auto added = add_file(path); !added) return added.error();
  }
  return out;
}

}  // namespace posthorn
