#include "node/first_start.hpp"

#include "base/secret_file.hpp"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

namespace posthorn {
namespace {

std::string name_of_user(uid_t id) {
  const auto* const entry = ::getpwuid(id);
  return entry == nullptr ? "the user " + std::to_string(id) : std::string{entry->pw_name};
}

}  // namespace

result<first_user> first_user_of(const settings& chosen) {
  first_user out;
  out.name = chosen.access_default_user.text;
  out.vhost = chosen.access_default_vhost.text;
  if (chosen.access_default_password) {
    out.password = *chosen.access_default_password;
  } else if (chosen.access_default_password_file) {
    auto read = read_secret_file(*chosen.access_default_password_file);
    if (!read) return refused("access.default_password_file: " + read.error().text);
    out.password = std::move(*read);
  }
  return out;
}

std::optional<std::string> foreign_store(const std::filesystem::path& directory) {
  for (const char* name : {"data.mdb", "lock.mdb", "node.lock"}) {
    const auto file = directory / name;
    struct stat there {};
    if (::stat(file.c_str(), &there) != 0 || ::access(file.c_str(), R_OK | W_OK) == 0) continue;
    if (errno == EROFS) return "the store in " + directory.string() + " is on a read-only file system";
    const auto self = name_of_user(::geteuid());
    return "the store in " + directory.string() + " belongs to " + name_of_user(there.st_uid) + ", and " +
           self + " cannot read and write it: run `chown -R " + self + ' ' + directory.string() +
           "`, or start the node as the store's owner";
  }
  return std::nullopt;
}

}  // namespace posthorn
