#include "cli/support/machine_report.hpp"

#include "base/memory.hpp"
#include "base/processors.hpp"
#include "cli/support/allow_lists.hpp"

#include <sys/stat.h>
#include <sys/utsname.h>
#include <boost/json/array.hpp>

#include <array>
#include <cstddef>
#include <fstream>
#include <sstream>
#include <string>
#include <system_error>

namespace posthorn {
namespace {

std::string reported_line_of(const std::filesystem::path& file) {
  std::array<char, 4096> line{};
  std::ifstream{file}.getline(line.data(), line.size());
  return line.data();
}

std::error_code report_files(const std::filesystem::path& directory, const std::filesystem::path& folder,
                             boost::json::array& out) {
  constexpr std::size_t files_max = 1000;
  std::error_code failed;
  for (std::filesystem::directory_iterator at{directory / folder, failed}, end;
       !failed && at != end && out.size() < files_max; at.increment(failed)) {
    struct stat status {};
    if (::lstat(at->path().c_str(), &status) != 0) continue;
    std::ostringstream mode;
    mode << std::oct << status.st_mode;
    out.push_back(boost::json::object{{"name", (folder / at->path().filename()).string()},
                                      {"bytes", status.st_size},
                                      {"mode", mode.str()},
                                      {"owner", status.st_uid},
                                      {"modified_at", status.st_mtime * 1000}});
  }
  return failed;
}

}  // namespace

boost::json::object machine_report() {
  utsname system{};
  ::uname(&system);
  return {{"host", std::string{system.nodename}},
          {"kernel", std::string{system.sysname} + ' ' + system.release + ' ' + system.version},
          {"architecture", std::string{system.machine}},
          {"cpu_cores", processors_at_hand()},
          {"memory_bytes", memory_at_hand()},
          {"load_average", reported_line_of("/proc/loadavg")},
          {"io_pressure", reported_line_of("/proc/pressure/io")},
          {"memory_pressure", reported_line_of("/proc/pressure/memory")}};
}

result<boost::json::object> data_directory_report(const std::filesystem::path& directory,
                                                  bool keeps_error_texts) {
  boost::json::array files;
  if (const auto failed = report_files(directory, {}, files))
    return refused("cannot read " + directory.string() + ": " + failed.message());
  (void)report_files(directory, "cluster", files);  // A standalone node has no such folder.
  boost::json::object out{{"path", directory.string()}, {"files", files}};
  std::error_code failed;
  if (const auto space = std::filesystem::space(directory, failed); !failed) {
    out["disk_bytes"] = space.capacity;
    out["disk_free_bytes"] = space.available;
  }
  if (const auto file = directory / "last-error.txt"; std::filesystem::is_regular_file(file, failed))
    out["last_error"] = keeps_error_texts ? reported_line_of(file) : omitted_mark;
  return out;
}

}  // namespace posthorn
