// A layer under a process that holds its threads up at random, as a busy machine does once in a thousand runs.
//
// A thread may stand still for 0.1 to 13 ms before it takes a mutex, after it has released one, and after it has sent
// something. Whoever it has just told of something then overtakes it. A thread loses at most a fifth of its time so, and tests with
// loads and deadlines still pass.
#include <dlfcn.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <thread>

namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

constexpr auto pause_min = 100us;
constexpr unsigned pause_doublings = 8;
// A thread earns one part of pause in so many parts of time, and saves up that of `savings_max`.
constexpr int parts_for_a_pause = 5;
constexpr auto savings_max = 150ms;
constexpr unsigned one_in_locks = 32, one_in_sends = 4;

thread_local std::uint64_t chance = 0;
thread_local steady_clock::time_point paid_until{};

unsigned draw(unsigned below) {
  if (chance == 0) chance = static_cast<std::uint64_t>(steady_clock::now().time_since_epoch().count());
  chance = chance * 6364136223846793005U + 1442695040888963407U;
  return static_cast<unsigned>(chance >> 33U) % below;
}

void perhaps_pause(unsigned one_in) {
  if (draw(one_in) != 0) return;
  const auto now = steady_clock::now();
  if (paid_until > now) return;
  const auto pause = pause_min * (1U << draw(pause_doublings));
  paid_until = std::max(paid_until, now - savings_max) + pause * parts_for_a_pause;
  const int kept = errno;
  std::this_thread::sleep_for(pause);
  errno = kept;
}

template <class Function>
Function* real(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

template <class Result>
Result then_perhaps_pause(Result done, unsigned one_in) {
  perhaps_pause(one_in);
  return done;
}

}  // namespace

extern "C" {

int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  static auto* const lock = real<int(pthread_mutex_t*)>("pthread_mutex_lock");
  perhaps_pause(one_in_locks);
  return lock(mutex);
}

int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  static auto* const unlock = real<int(pthread_mutex_t*)>("pthread_mutex_unlock");
  return then_perhaps_pause(unlock(mutex), one_in_locks);
}

ssize_t send(int socket, const void* data, size_t size, int flags) {
  static auto* const next = real<ssize_t(int, const void*, size_t, int)>("send");
  return then_perhaps_pause(next(socket, data, size, flags), one_in_sends);
}

ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  static auto* const next = real<ssize_t(int, const msghdr*, int)>("sendmsg");
  return then_perhaps_pause(next(socket, message, flags), one_in_sends);
}

ssize_t write(int file, const void* data, size_t size) {
  static auto* const next = real<ssize_t(int, const void*, size_t)>("write");
  return then_perhaps_pause(next(file, data, size), one_in_sends);
}
}
