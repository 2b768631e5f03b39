#include "persist/store/store_copy.hpp"

#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/store.hpp"
#include "persist/store/backup_gate.hpp"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <string_view>
#include <thread>
#include <vector>

namespace posthorn {

namespace fs = std::filesystem;

error from_errno(const std::string& doing) {
  const int why = errno;
  auto text = doing + ": " + std::strerror(why);
  return why == ENOSPC || why == EDQUOT
             ? overloaded(std::move(text) + "; free some space, or choose another disk")
             : refused(std::move(text));
}

result<std::size_t> read_full(int from, std::span<std::byte> into) {
  std::size_t filled = 0;
  while (filled < into.size()) {
    const auto got = ::read(from, into.data() + filled, into.size() - filled);
    if (got == 0) break;
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return from_errno("reading the copy");
    filled += static_cast<std::size_t>(got);
  }
  return filled;
}

result<void> write_synced(int to, std::span<const std::byte> octets, const std::string& name) {
  while (!octets.empty()) {
    const auto written = ::write(to, octets.data(), octets.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return from_errno("writing " + name);
    octets = octets.subspan(static_cast<std::size_t>(written));
  }
  if (::fdatasync(to) != 0 && errno != EINVAL && errno != EROFS) return from_errno("syncing " + name);
  return {};
}

namespace {

// The copy is synced after so many bytes each: a commit of the node never waits for more than this.
constexpr std::size_t piece = std::size_t{1} << 20;

// LMDB could copy a store of a newer version, too; but then this program would have to know that nothing else belongs to
// it.
result<void> check_version(MDB_env* environment, const fs::path& directory) {
  auto txn = read_transaction::begin(environment);
  if (!txn) return txn.error();
  MDB_dbi meta = 0;
  if (auto r = check_lmdb(mdb_dbi_open(txn->handle(), "meta", 0, &meta), "reading the version of the store");
      !r)
    return r;
  const std::string_view name{"version"};
  const auto stored = find(txn->handle(), meta, std::as_bytes(std::span{name}));
  if (!stored) return stored.error();
  std::uint32_t number = 0;
  if (!*stored || (*stored)->size() != sizeof number) {
    return corrupted("the store in " + directory.string() + " is damaged: it has no valid version");
  }
  std::memcpy(&number, (*stored)->data(), sizeof number);
  if (number <= store::version) return {};
  return refused("the store in " + directory.string() + " has version " + std::to_string(number) +
                 ", newer than this program, which knows versions up to " + std::to_string(store::version));
}

// Writes a copy into the pipe, which ends with the last octet. LMDB holds one read transaction until it is through, and
// gives up when the pipe is closed at the other end.
result<void> send_copy(MDB_env* environment, int to, const fs::path& directory) {
  if (auto r = check_version(environment, directory); !r) return r;
  int answer = 0;
  while ((answer = mdb_env_copyfd2(environment, to, MDB_CP_COMPACT)) == MDB_READERS_FULL) {
    // Nothing was written yet. This process waits until a reader's entry is free.
    if (const auto reader = read_transaction::begin(environment); !reader) return reader.error();
  }
  return check_lmdb(answer, "copying the store in " + directory.string());
}

// Whoever reads the store stands in the table of readers under its process id, and the first processes of every container
// have the same ids. Linux gives those below this one only once in the life of a container.
constexpr pid_t low_ids_end = 300;

// After this the next process has none of the low ids. Threads take ids, too, and cost less.
void pass_low_ids() {
  for (pid_t last = 0, tries = 0; last < low_ids_end && tries < low_ids_end; ++tries) {
    std::thread{[&] { last = ::gettid(); }}.join();
  }
}

// A child process tells its result in what it writes, for its end tells little. Nothing: a signal ended it.
void answer(int to, const result<void>& done) {
  std::string text(1, '\0');
  if (!done) {
    text[0] = static_cast<char>(done.error().code);
    text += done.error().text;
  }
  (void)!::write(to, text.data(), text.size());
}

result<void> read_answer(int from, const fs::path& directory) {
  std::vector<std::byte> buffer(4096);
  const auto size = read_full(from, buffer);
  if (!size) return size.error();
  if (*size == 0) {
    return corrupted(
        "the store in " + directory.string() +
        " cannot be read to its end: see what is damaged with `posthorn verify` when its node is stopped");
  }
  if (buffer[0] == std::byte{0}) return {};
  return error{static_cast<errc>(buffer[0]),
               std::string{reinterpret_cast<const char*>(buffer.data()) + 1, *size - 1}};
}

// Reads the store, and writes the copy into a pipe.
//
// The process that has the store open itself does it on a thread: opening it once more would take away its locks, and with
// them what keeps others from using its pages. Any other has a child do it, which gets an id of its own.
class copy_source {
public:
  static result<copy_source> start(const fs::path& directory) {
    int data[2], said[2];
    if (::pipe2(data, O_CLOEXEC) != 0) return from_errno("cannot create a pipe");
    copy_source made{directory};
    made.copy_ = descriptor{data[0]};
    descriptor copy_end{data[1]};
    if (::pipe2(said, O_CLOEXEC) != 0) return from_errno("cannot create a pipe");
    made.answer_ = descriptor{said[0]};
    descriptor answer_end{said[1]};
    if (auto environment = opened_here(directory)) {
      made.thread_ = std::thread{
          [e = std::move(environment), directory, c = std::move(copy_end),
           a = std::move(answer_end)]() mutable { answer(a.get(), send_copy(e.get(), c.get(), directory)); }};
      return made;
    }
    pass_low_ids();
    made.child_ = ::fork();
    if (made.child_ < 0) return from_errno("cannot start a process");
    if (made.child_ == 0) {
      for (const int signal : {SIGBUS, SIGSEGV, SIGABRT}) std::signal(signal, SIG_DFL);
      made.copy_.close();
      made.answer_.close();
      const auto environment = open_environment_in_child(directory, MDB_RDONLY | MDB_NOTLS);
      answer(answer_end.get(), environment ? send_copy(environment->get(), copy_end.get(), directory)
                                           : result<void>{environment.error()});
      ::_exit(0);
    }
    return made;
  }

  copy_source(copy_source&& other) noexcept
      : directory_{std::move(other.directory_)},
        copy_{std::move(other.copy_)},
        answer_{std::move(other.answer_)},
        thread_{std::move(other.thread_)},
        child_{std::exchange(other.child_, -1)} {}
  copy_source& operator=(copy_source&&) = delete;
  ~copy_source() { (void)finish(); }

  [[nodiscard]] int get() const noexcept { return copy_.get(); }

  // Ends it, if it has not come to its end.
  result<void> finish() {
    copy_.close();
    if (thread_.joinable()) thread_.join();
    if (child_ > 0) {
      while (::waitpid(child_, nullptr, 0) < 0 && errno == EINTR) {
      }
      child_ = -1;
    }
    if (answer_.get() < 0) return {};
    auto answered = read_answer(answer_.get(), directory_);
    answer_.close();
    return answered;
  }

private:
  explicit copy_source(fs::path directory) : directory_{std::move(directory)} {}

  fs::path directory_;
  descriptor copy_, answer_;
  std::thread thread_;
  pid_t child_ = -1;
};

}  // namespace

result<std::uint64_t> copy_tables(const fs::path& directory, std::uint64_t rate_max, const copy_sink& take,
                                  const std::function<void(std::uint64_t)>& on_progress) {
  auto whole = ask_for_whole_tables(directory);
  if (!whole) return whole.error();
  auto source = copy_source::start(directory);
  if (!source) return source.error();
  std::vector<std::byte> buffer(piece);
  std::uint64_t total = 0;
  const auto begin = std::chrono::steady_clock::now();
  for (;;) {
    const auto size = read_full(source->get(), buffer);
    release_tables(*whole);  // the copy has its transaction by now
    if (!size) return size.error();
    if (*size == 0) break;
    if (auto r = take(std::span{buffer}.first(*size)); !r) return r.error();
    total += *size;
    if (on_progress) on_progress(total);
    if (rate_max == 0) continue;
    const std::chrono::duration<double> earliest{static_cast<double>(total) / static_cast<double>(rate_max)};
    std::this_thread::sleep_until(begin + std::chrono::duration_cast<std::chrono::nanoseconds>(earliest));
  }
  if (auto r = source->finish(); !r) return r.error();
  return total;
}

}  // namespace posthorn
