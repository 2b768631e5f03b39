// A library for LD_PRELOAD. Every sync hangs while the file that HANGING_DISK_FILE names exists.
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>

namespace {

int sync_when_released(long call, int file) {
  static const char* const marker = std::getenv("HANGING_DISK_FILE");
  while (marker != nullptr && ::access(marker, F_OK) == 0) ::usleep(20'000);
  return static_cast<int>(::syscall(call, file));
}

}  // namespace

extern "C" int fsync(int file) { return sync_when_released(SYS_fsync, file); }
extern "C" int fdatasync(int file) { return sync_when_released(SYS_fdatasync, file); }
