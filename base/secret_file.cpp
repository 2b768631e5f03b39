#include "base/secret_file.hpp"

#include "base/password_text.hpp"
#include "base/saved_text.hpp"

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <system_error>

namespace posthorn {
namespace {

result<secret> secret_file_bytes(const std::filesystem::path& file, secret_form form) {
  const auto close_file = [](std::FILE* open) { static_cast<void>(std::fclose(open)); };
  const std::unique_ptr<std::FILE, decltype(close_file)> in{std::fopen(file.c_str(), "rbe"), close_file};
  if (in == nullptr) return refused(std::generic_category().message(errno));
  std::string bytes(password_size_max + 1, '\0');
  bytes.resize(std::fread(bytes.data(), 1, bytes.size(), in.get()));
  if (std::ferror(in.get()) != 0) return refused(std::generic_category().message(errno));
  secret out{std::move(bytes)};
  if (out.reveal().size() > password_size_max) return refused("it is longer than 64 KiB");
  if (form == secret_form::key) {
    if (const auto checked = check_private_file(::fileno(in.get())); !checked) return checked.error();
  }
  return out;
}

result<std::string> trimmed_key(std::string_view bytes) {
  std::string out{bytes};
  // Bytes that are not text count as they are.
  if (auto text = saved_text(bytes)) {
    out = std::move(*text);
    std::erase(out, '\r');
  }
  constexpr std::string_view white_space = " \t\r\n\v\f";
  out.erase(out.find_last_not_of(white_space) + 1);
  out.erase(0, out.find_first_not_of(white_space));
  if (out.empty()) return refused("it is empty");
  return out;
}

}  // namespace

result<secret> read_secret_file(const std::filesystem::path& file, secret_form form) {
  const auto bytes = secret_file_bytes(file, form);
  if (!bytes) return with_context("cannot read the secret in " + file.string() + ": ", bytes.error());
  auto text = form == secret_form::key ? trimmed_key(bytes->reveal()) : password_from(bytes->reveal());
  if (!text) return with_context(file.string() + ": ", text.error());
  // Settings are read before there is a log.
  if (text->starts_with(' ') || text->ends_with(' '))
    std::cerr << "warning: the secret in " << file.string()
              << " starts or ends with a space, which counts as part of it\n";
  return secret{std::move(*text)};
}

result<void> check_private_file(int descriptor) {
  struct stat status {};
  if (::fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode) ||
      (status.st_mode & (S_IROTH | S_IWOTH)) == 0)
    return {};
  // Kubernetes and Compose mount secrets read-only, and readable by all of the container's users. A service of systemd
  // may see the machine's own files as read-only, too.
  struct statvfs mount {};
  if (::fstatvfs(descriptor, &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0 &&
      ::secure_getenv("INVOCATION_ID") == nullptr)
    return {};
  return refused("every user of this machine has access to it: run `chmod o-rw` on it");
}

}  // namespace posthorn
