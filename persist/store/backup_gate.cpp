#include "persist/store/backup_gate.hpp"

#include <fcntl.h>

#include <thread>

namespace posthorn {

namespace {

constexpr off_t gate_question_at = 0, gate_answers_at = 1;

descriptor open_gate(const std::filesystem::path& directory) {
  return descriptor{::open((directory / "data.mdb").c_str(), O_RDONLY | O_CLOEXEC)};
}

struct flock gate_range(short type, off_t at, off_t length) noexcept {
  struct flock range {};
  range.l_type = type;
  range.l_whence = SEEK_SET;
  range.l_start = at;
  range.l_len = length;
  return range;
}

bool set_gate_lock(const descriptor& file, short type, off_t at, off_t length) noexcept {
  auto range = gate_range(type, at, length);
  return ::fcntl(file.get(), F_OFD_SETLK, &range) == 0;
}

// 0: nobody else has a lock that begins there.
off_t length_of_gate_lock(const descriptor& file, off_t at) noexcept {
  auto range = gate_range(F_WRLCK, at, 1);
  if (file.get() < 0 || ::fcntl(file.get(), F_OFD_GETLK, &range) != 0) return 0;
  return range.l_type != F_UNLCK && range.l_start == at ? range.l_len : 0;
}

}  // namespace

void backup_gate::open(const std::filesystem::path& directory) {
  if (file_.get() >= 0) return;
  file_ = open_gate(directory);
  answer();
}

bool backup_gate::is_asked() const noexcept { return length_of_gate_lock(file_, gate_question_at) != 0; }

void backup_gate::answer() noexcept {
  if (set_gate_lock(file_, F_RDLCK, gate_answers_at, answers_ + 1)) ++answers_;
}

result<descriptor> ask_for_whole_tables(const std::filesystem::path& directory,
                                        std::chrono::seconds wait_max) {
  auto file = open_gate(directory);
  // The copy itself says why a file cannot be read.
  if (!set_gate_lock(file, F_RDLCK, gate_question_at, 1)) return file;
  const auto give_up_at = std::chrono::steady_clock::now() + wait_max;
  // The first answer may have been under way for another backup.
  const auto wanted = length_of_gate_lock(file, gate_answers_at) + 2;
  for (;;) {
    const auto answers = length_of_gate_lock(file, gate_answers_at);
    if (answers == 0 || answers >= wanted) return file;
    if (std::chrono::steady_clock::now() >= give_up_at) {
      return overloaded("the node in " + directory.string() + " has not written its replicas within " +
                        std::to_string(wait_max.count()) +
                        " s: check whether its disk is full, or back up another member");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds{10});
  }
}

void release_tables(descriptor& asked) noexcept {
  if (asked.get() >= 0) (void)set_gate_lock(asked, F_UNLCK, gate_question_at, 1);
  asked.close();
}

}  // namespace posthorn
