#include "persist/lmdb/lock_file.hpp"

#include "persist/lmdb/store_room.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <ctime>
#include <mutex>
#include <string>
#include <string_view>

namespace posthorn {

namespace {

constexpr std::string_view lock_file_name = "/lock.mdb";
constexpr int timeout_ms = 50;  // between two tries
constexpr std::int64_t lately_ms = 1000;

struct sigaction former_action {};
std::atomic<std::int64_t> waited_at{0};  // milliseconds of the steady clock

std::int64_t now_ms() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_MONOTONIC, &now);
  return std::int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1'000'000;
}

// One line of /proc/self/maps: "begin-end rights offset device inode path". A signal handler reads it, so it allocates nothing.
struct map_line {
  std::uintptr_t begin = 0, end = 0;
  bool reading_end = false, in_range = true;
  std::array<char, lock_file_name.size()> tail{};  // the last characters

  void take(char c) noexcept {
    if (in_range) {
      auto& number = reading_end ? end : begin;
      if (c == '-') {
        reading_end = true;
      } else if (c == ' ') {
        in_range = false;
      } else {
        number = number * 16 + static_cast<std::uintptr_t>(c <= '9' ? c - '0' : c - 'a' + 10);
      }
    }
    std::memmove(tail.data(), tail.data() + 1, tail.size() - 1);
    tail.back() = c;
  }
  [[nodiscard]] bool is_lock_file_at(std::uintptr_t address) const noexcept {
    return begin <= address && address < end && std::string_view{tail.data(), tail.size()} == lock_file_name;
  }
};

bool lies_in_lock_file(const void* address) noexcept {
  const int maps = ::open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
  if (maps < 0) return false;
  std::array<char, 1024> piece{};
  map_line line;
  bool found = false;
  for (ssize_t size = 0; !found && (size = ::read(maps, piece.data(), piece.size())) > 0;) {
    for (ssize_t i = 0; !found && i < size; ++i) {
      if (piece[static_cast<std::size_t>(i)] != '\n') {
        line.take(piece[static_cast<std::size_t>(i)]);
        continue;
      }
      found = line.is_lock_file_at(reinterpret_cast<std::uintptr_t>(address));
      line = {};
    }
  }
  ::close(maps);
  return found;
}

extern "C" void on_bus_error(int signal, siginfo_t* about, void* context) {
  const int kept = errno;
  if (waited_for_lock_file(about->si_addr)) {
    errno = kept;
    return;
  }
  if ((former_action.sa_flags & SA_SIGINFO) != 0) return former_action.sa_sigaction(signal, about, context);
  if (former_action.sa_handler != SIG_DFL && former_action.sa_handler != SIG_IGN)
    return former_action.sa_handler(signal);
  // The same fault comes again, and ends the process as it would have without us.
  ::signal(signal, SIG_DFL);
  // A signal that was sent does not repeat by itself.
  if (about->si_code <= 0) (void)::raise(signal);
}

}  // namespace

result<void> reserve_lock_file(const std::filesystem::path& directory, unsigned readers) {
  // A reader takes 64 octets, and what stands before the readers less than a page.
  const auto size = std::uint64_t{readers} * 64 + 4096;
  const auto path = directory / lock_file_name.substr(1);
  // Nobody in this process may have it open: closing it gives back all of the process's locks on it.
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) {
    const int why = errno;
    auto text = "cannot open " + path.string() + ": " + std::strerror(why);
    return why == ENOSPC || why == EDQUOT ? overloaded(std::move(text) + "; free some space")
                                          : refused(std::move(text));
  }
  struct stat about {};
  if (::fstat(file, &about) == 0 && about.st_size == 0) write_in_place(path);
  int failed = 0;
  do {
    failed = ::fallocate(file, FALLOC_FL_KEEP_SIZE, 0, static_cast<off_t>(size)) == 0 ? 0 : errno;
  } while (failed == EINTR);
  ::close(file);
  if (failed != ENOSPC && failed != EDQUOT) return {};
  return overloaded("there is no space for " + path.string() + ": the disk is full; free some space");
}

void wait_for_room_in_lock_file() {
  static std::once_flag once;
  std::call_once(once, [] {
    struct sigaction action {};
    action.sa_sigaction = on_bus_error;
    action.sa_flags = SA_SIGINFO | SA_NODEFER;
    sigemptyset(&action.sa_mask);
    ::sigaction(SIGBUS, &action, &former_action);
  });
}

bool waited_for_lock_file(const void* address) noexcept {
  if (!lies_in_lock_file(address)) return false;
  const auto now = now_ms();
  if (const auto last = waited_at.exchange(now); last == 0 || now - last > 60 * lately_ms) {
    constexpr std::string_view text =
        "posthorn: the disk is full: cannot update lock.mdb; waiting for free space\n";
    (void)!::write(STDERR_FILENO, text.data(), text.size());
  }
  ::poll(nullptr, 0, timeout_ms);
  return true;
}

bool lock_file_lacks_room() noexcept {
  const auto last = waited_at.load();
  return last != 0 && now_ms() - last < lately_ms;
}

}  // namespace posthorn
