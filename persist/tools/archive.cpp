#include "persist/tools/archive.hpp"

#include "persist/lmdb/file_system.hpp"
#include "persist/store/commit_log.hpp"
#include "persist/store/store_copy.hpp"
#include "persist/tools/segment_backup.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <fcntl.h>

#include <array>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace posthorn {

namespace fs = std::filesystem;

namespace {

constexpr std::string_view greeting = "posthorn backup 1 ";
constexpr std::size_t greeting_size_max = 256;
// The log is one piece, and is never larger than this.
constexpr std::size_t piece_size_max = std::size_t{256} << 20;

enum class piece_kind : char { log = 'l', tables = 't', segment = 's', end = 'e' };

struct piece_head {
  piece_kind kind;
  std::uint32_t size;
};
constexpr std::size_t piece_head_size = 5;

std::array<std::byte, piece_head_size> encoded(piece_head head) {
  std::array<std::byte, piece_head_size> out{};
  out[0] = static_cast<std::byte>(head.kind);
  std::memcpy(&out[1], &head.size, sizeof head.size);
  return out;
}

// The checksum of all that went by, and how much it was.
class running_sum {
public:
  running_sum() : state_{XXH3_createState(), &XXH3_freeState} { XXH3_64bits_reset(state_.get()); }
  void add(std::span<const std::byte> octets) {
    XXH3_64bits_update(state_.get(), octets.data(), octets.size());
    size_ += octets.size();
  }
  [[nodiscard]] std::uint64_t value() const { return XXH3_64bits_digest(state_.get()); }
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

private:
  std::unique_ptr<XXH3_state_t, XXH_errorcode (*)(XXH3_state_t*)> state_;
  std::uint64_t size_ = 0;
};

class archive_writer {
public:
  explicit archive_writer(const archive_request& to) : to_{to} {}

  result<void> write(std::span<const std::byte> octets) {
    sum_.add(octets);
    return write_synced(to_.to, octets, to_.name);
  }
  result<void> write(piece_kind kind, std::span<const std::byte> octets) {
    if (auto r = write(encoded({kind, static_cast<std::uint32_t>(octets.size())})); !r) return r;
    return write(octets);
  }
  result<void> end() {
    const auto sum = sum_.value();
    return write(piece_kind::end, std::as_bytes(std::span{&sum, 1}));
  }
  [[nodiscard]] std::uint64_t size() const noexcept { return sum_.size(); }

private:
  const archive_request& to_;
  running_sum sum_;
};

// Reads pieces, and keeps their sum.
class archive_reader {
public:
  archive_reader(int from, std::string name) : from_{from}, name_{std::move(name)} {}

  result<std::string> read_greeting() {
    std::string line;
    while (line.size() < greeting_size_max) {
      std::byte next{};
      const auto got = read_full(from_, {&next, 1});
      if (!got) return got.error();
      if (*got == 0) break;
      sum_.add({&next, 1});
      if (next == std::byte{'\n'}) {
        if (!line.starts_with(greeting)) break;
        return line.substr(greeting.size());
      }
      line += static_cast<char>(next);
    }
    return refused(name_ + " is not a Posthorn backup, or is from an unsupported version");
  }

  // The next piece; its octets stay until the next call.
  result<std::pair<piece_kind, std::span<const std::byte>>> next() {
    const auto sum = sum_.value();
    std::array<std::byte, piece_head_size> encoded_head{};
    if (auto r = read(encoded_head); !r) return r.error();
    piece_head head{static_cast<piece_kind>(encoded_head[0]), 0};
    std::memcpy(&head.size, &encoded_head[1], sizeof head.size);
    if (head.size > piece_size_max) return damaged();
    octets_.resize(head.size);
    if (auto r = read(octets_); !r) return r.error();
    if (head.kind == piece_kind::end &&
        (octets_.size() != sizeof sum || std::memcmp(octets_.data(), &sum, sizeof sum) != 0)) {
      return damaged();
    }
    return std::pair{head.kind, std::span<const std::byte>{octets_}};
  }

  [[nodiscard]] std::uint64_t size() const noexcept { return sum_.size(); }
  [[nodiscard]] error damaged() const {
    return corrupted(name_ + " is damaged: its checksum is wrong after " + std::to_string(sum_.size()) +
                     " bytes; use another copy");
  }

private:
  result<void> read(std::span<std::byte> into) {
    const auto got = read_full(from_, into);
    if (!got) return got.error();
    if (*got != into.size()) {
      return corrupted(name_ + " is truncated after " + std::to_string(sum_.size() + *got) +
                       " bytes; use another copy");
    }
    sum_.add(into);
    return {};
  }

  int from_;
  std::string name_;
  running_sum sum_;
  std::vector<std::byte> octets_;
};

result<void> read_pieces(archive_reader& from, int log, int tables, const fs::path& to,
                         const std::function<void(std::uint64_t)>& on_progress) {
  segment_restorer segments{to};
  for (;;) {
    const auto piece = from.next();
    if (!piece) return piece.error();
    const auto& [kind, octets] = *piece;
    if (kind == piece_kind::end) return segments.finish();
    if (kind != piece_kind::log && kind != piece_kind::tables && kind != piece_kind::segment)
      return from.damaged();
    const auto written = kind == piece_kind::segment
                             ? segments.add(octets)
                             : write_synced(kind == piece_kind::log ? log : tables, octets, to.string());
    if (!written) return written.error().code == errc::corrupted ? from.damaged() : written.error();
    if (on_progress) on_progress(from.size());
  }
}

}  // namespace

result<std::uint64_t> write_archive(const archive_request& request,
                                    const std::function<void(std::uint64_t)>& on_progress) {
  std::error_code failed;
  if (!fs::exists(request.from / "data.mdb", failed)) {
    return refused("there is no store in " + request.from.string() + (failed ? ": " + failed.message() : "") +
                   "; specify the data directory of a node");
  }
  archive_writer out{request};
  const auto first = std::string{greeting} + request.note + '\n';
  if (auto r = out.write(std::as_bytes(std::span{first})); !r) return r.error();
  // Before the tables, as `back_up` does it.
  auto log = log_content(request.from);
  if (!log) return log.error();
  log->resize(log_size(*log));
  if (auto r = out.write(piece_kind::log, *log); !r) return r.error();
  const auto take = [&](std::span<const std::byte> octets) { return out.write(piece_kind::tables, octets); };
  const auto add = [&](std::span<const std::byte> chunk) { return out.write(piece_kind::segment, chunk); };
  const auto pin = pin_segments(request.from);
  if (!pin) return pin.error();
  auto copied = copy_tables(request.from, request.rate_max, take, on_progress);
  if (copied) copied = copy_segments(request.from, request.rate_max, add, on_progress, *copied);
  if (!copied) return copied;
  if (auto r = out.end(); !r) return r.error();
  return out.size();
}

result<restored> restore_archive(int from, const std::string& name, const fs::path& to,
                                 const std::function<void(std::uint64_t)>& on_progress) {
  std::error_code failed;
  if (fs::exists(to / "data.mdb", failed))
    return refused("there is a store in " + to.string() +
                   " already, and it will not be overwritten: choose another directory");
  archive_reader in{from, name};
  auto note = in.read_greeting();
  if (!note) return note.error();
  make_private_directory(to, failed);
  if (failed) return refused("cannot create " + to.string() + ": " + failed.message());

  // As with a copy, nothing has the name of a store before it is whole.
  const auto tables_path = to / "data.mdb.copying", log_path = to / commit_log::file_name;
  const auto make = [](const fs::path& path) {
    return descriptor{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  };
  auto done = [&]() -> result<void> {
    const auto log = make(log_path);
    if (log.get() < 0) return from_errno("cannot create " + log_path.string());
    const auto tables = make(tables_path);
    if (tables.get() < 0) return from_errno("cannot create " + tables_path.string());
    return read_pieces(in, log.get(), tables.get(), to, on_progress);
  }();
  if (done) {
    fs::rename(tables_path, to / "data.mdb", failed);
    if (failed) done = refused("cannot create the store in " + to.string() + ": " + failed.message());
  }
  if (!done) {
    fs::remove(tables_path, failed);
    fs::remove(log_path, failed);
    remove_segments(to);
    return done.error();
  }
  if (auto r = sync_directory(to); !r) return r.error();
  if (auto r = sync_way_to(to); !r) return r.error();
  return restored{in.size(), std::move(*note)};
}

}  // namespace posthorn
