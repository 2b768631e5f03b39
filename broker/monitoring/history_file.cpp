#include "broker/monitoring/history_file.hpp"

#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "persist/lmdb/descriptor.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <fstream>
#include <string>
#include <system_error>
#include <utility>

namespace posthorn {
namespace {

result<std::string> read_history_bytes(const std::filesystem::path& path) {
  constexpr std::uintmax_t size_max = std::uintmax_t{256} << 20U;
  std::error_code failed;
  const auto size = std::filesystem::file_size(path, failed);
  if (failed) return refused(failed.message());
  if (size > size_max) return corrupted("it is too large");
  std::string out(size, '\0');
  if (!std::ifstream{path, std::ios::binary}.read(out.data(), std::ssize(out)))
    return refused("it is not readable");
  return out;
}

// Returns false after a failure, with its cause in `errno`.
bool write_history_bytes(const descriptor& file, std::string_view bytes) {
  while (!bytes.empty()) {
    const auto count = ::write(file.get(), bytes.data(), bytes.size());
    if (count < 0 && errno != EINTR) return false;
    if (count > 0) bytes.remove_prefix(static_cast<std::size_t>(count));
  }
  return ::fsync(file.get()) == 0;
}

result<void> replace_history_file(const std::filesystem::path& path, std::string_view bytes,
                                  std::uint64_t disk_free_min) {
  const auto draft = path.string() + ".new";
  ::unlink(draft.c_str());
  // The space below the alarm's limit is for the store.
  if (std::error_code unknown;
      std::filesystem::space(path.parent_path(), unknown).available < disk_free_min + bytes.size())
    return overloaded("there is too little free disk space");
  const descriptor file{::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (file.get() >= 0 && write_history_bytes(file, bytes) && std::rename(draft.c_str(), path.c_str()) == 0)
    return {};
  auto cause = std::generic_category().message(errno);
  ::unlink(draft.c_str());
  return overloaded(std::move(cause));
}

}  // namespace

history_file::history_file(const broker& node) : node_{node}, path_{node.data_directory() / name} {}

std::optional<saved_history> history_file::read() {
  if (std::error_code unknown; !std::filesystem::exists(path_, unknown)) return std::nullopt;
  const auto bytes = read_history_bytes(path_);
  auto saved = bytes ? decode_history(*bytes) : result<saved_history>{bytes.error()};
  if (!saved) {
    node_.context().log(log_severity::warning, "cannot use " + path_.string() + ": " + saved.error().text +
                                                   "; the charts start empty, and nothing else is affected");
    return std::nullopt;
  }
  size_ = bytes->size();
  return std::move(*saved);
}

void history_file::write(std::string_view bytes) {
  // Samples are 10 s apart, so the sixth one is the first after the shortest pause.
  constexpr std::int64_t pause_min = 55, bytes_per_second = 32'768;
  due_at_ = std::chrono::steady_clock::now() +
            std::chrono::seconds{std::max<std::int64_t>(pause_min, std::ssize(bytes) / bytes_per_second)};
  const auto done = replace_history_file(path_, bytes, node_.context().disk_free_min);
  const bool was_failing = std::exchange(is_failing_, !done);
  if (done) {
    size_ = bytes.size();
    return;
  }
  ++failure_count_;
  if (was_failing) return;
  node_.context().log(log_severity::warning, "cannot save " + path_.string() + ": " + done.error().text +
                                                 "; a restart loses the charts since the last save");
}

void history_file::add_metrics(metrics_text& out) const {
  out.gauge("posthorn_history_file_bytes", "Size of the saved history.", size_.load());
  out.begin("posthorn_history_save_failures_total", "counter", "Failed attempts to save the history.");
  out.add(failure_count_.load());
}

}  // namespace posthorn
