#include "cluster/consensus/log_folder.hpp"

#include "persist/lmdb/disk_write.hpp"
#include "persist/lmdb/store_room.hpp"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <optional>
#include <system_error>

namespace posthorn::cluster {
namespace {

// A function that returns false leaves the reason in errno.
class opened_file {
public:
  opened_file(const std::filesystem::path& path, int flags)
      : fd_(::open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
  ~opened_file() {
    if (is_open()) ::close(fd_);
  }
  opened_file(const opened_file&) = delete;
  opened_file& operator=(const opened_file&) = delete;

  [[nodiscard]] bool is_open() const noexcept { return fd_ >= 0; }
  [[nodiscard]] bool sync() const noexcept { return is_open() && ::fsync(fd_) == 0; }

  [[nodiscard]] bool set_direct(bool is_direct) noexcept {
    if (is_direct != is_direct_ && is_open() && ::fcntl(fd_, F_SETFL, is_direct ? O_DIRECT : 0) != 0)
      return false;
    is_direct_ = is_direct;
    return true;
  }
  [[nodiscard]] bool has_no_copy_on_write() const noexcept {
    int flags = 0;
    return is_open() && ::ioctl(fd_, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) != 0;
  }
  void drop_cache() const noexcept { ::posix_fadvise(fd_, 0, 0, POSIX_FADV_DONTNEED); }

  [[nodiscard]] bool write_durably(std::size_t offset, std::string_view content) const noexcept {
    if (!is_open()) return false;
    for (std::size_t done = 0; done < content.size();) {
      const auto count =
          ::pwrite(fd_, content.data() + done, content.size() - done, static_cast<off_t>(offset + done));
      if (count < 0 && errno != EINTR) return false;
      if (count > 0) done += static_cast<std::size_t>(count);
    }
    return ::fdatasync(fd_) == 0;
  }

  [[nodiscard]] bool read(std::string& content) const {
    struct stat status {};
    if (!is_open() || ::fstat(fd_, &status) != 0) return false;
    content.resize(static_cast<std::size_t>(status.st_size));
    for (std::size_t done = 0; done < content.size();) {
      const auto count = ::read(fd_, content.data() + done, content.size() - done);
      if (count < 0 && errno != EINTR) return false;
      if (count == 0) content.resize(done);
      if (count > 0) done += static_cast<std::size_t>(count);
    }
    return true;
  }

private:
  int fd_;
  bool is_direct_ = false;
};

class disk_folder final : public log_folder {
public:
  explicit disk_folder(std::filesystem::path path) : path_(std::move(path)) {}

  result<std::vector<std::string>> names() override {
    // A process that was killed may have left a name that is not durable yet.
    const opened_file folder{path_, O_RDONLY | O_DIRECTORY};
    if (!folder.sync()) return failure("read", "");
    std::vector<std::string> found;
    std::error_code code;
    for (std::filesystem::directory_iterator at{path_, code}, end; !code && at != end; at.increment(code))
      found.push_back(at->path().filename().string());
    if (code) return failure("read", "", code.value());
    return found;
  }

  result<std::string> read(const std::string& name) override {
    const opened_file file{path_ / name, O_RDONLY};
    std::string content;
    if (!file.read(content) || !file.sync()) return failure("read", name);
    file.drop_cache();
    return content;
  }

  result<void> create(const std::string& name, std::string_view content) override {
    const disk_write watched{path_.c_str()};
    const auto unfinished = path_ / "unfinished";
    const opened_file file{unfinished, O_WRONLY | O_CREAT | O_TRUNC};
    if (!file.write_durably(0, content) || std::rename(unfinished.c_str(), (path_ / name).c_str()) != 0) {
      auto why = failure("write", name);
      ::unlink(unfinished.c_str());
      return why;
    }
    file.drop_cache();
    if (name == current_name_) current_.reset();
    const opened_file folder{path_, O_RDONLY | O_DIRECTORY};
    if (!folder.sync()) return failure("write", name);
    return {};
  }

  result<void> overwrite(const std::string& name, std::size_t offset, std::string_view content) override {
    const disk_write watched{path_.c_str()};
    if (name != current_name_ || !current_ || !current_->is_open()) {
      current_name_ = name;
      current_.emplace(path_ / name, O_WRONLY);
    }
    if (allows_direct_ && reinterpret_cast<std::uintptr_t>(content.data()) % alignof(log_page) == 0) {
      if (current_->set_direct(true) && current_->write_durably(offset, content)) return {};
      if (errno != EINVAL) return failure("write", name);
      allows_direct_ = false;
    }
    if (!current_->set_direct(false) || !current_->write_durably(offset, content))
      return failure("write", name);
    return {};
  }

  void remove(const std::string& name) override {
    const disk_write watched{path_.c_str()};
    ::unlink((path_ / name).c_str());
  }

  // Disks that report 512 bytes often have physical sectors of this size.
  [[nodiscard]] std::size_t sector_size() const noexcept override { return sizeof(log_page); }

private:
  [[nodiscard]] error failure(const char* verb, const std::string& name, int number = errno) const {
    const bool may_pass = number == ENOSPC || number == EDQUOT || number == EMFILE || number == ENFILE;
    return {may_pass ? errc::overloaded : errc::refused, std::string{"cannot "} + verb + " " +
                                                             (path_ / name).string() + ": " +
                                                             std::generic_category().message(number)};
  }

  std::filesystem::path path_;
  bool allows_direct_ = true;
  // The file that was written last stays open.
  std::string current_name_;
  std::optional<opened_file> current_;
};

}  // namespace

std::unique_ptr<log_folder> folder_on_disk(std::filesystem::path path) {
  return std::make_unique<disk_folder>(std::move(path));
}

void end_copy_on_write(const std::filesystem::path& path) {
  write_in_place(path);
  if (!opened_file{path, O_RDONLY | O_DIRECTORY}.has_no_copy_on_write()) return;
  disk_folder folder{path};
  folder.remove("unfinished");
  const auto names = folder.names();
  if (!names) return;
  for (const auto& name : *names) {
    if (opened_file{path / name, O_RDONLY}.has_no_copy_on_write()) continue;
    if (const auto content = folder.read(name)) static_cast<void>(folder.create(name, *content));
  }
}

}  // namespace posthorn::cluster
