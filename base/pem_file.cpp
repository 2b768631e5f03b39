#include "base/pem_file.hpp"

#include "base/saved_text.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <utility>

namespace posthorn {

pem_file::pem_file(std::string path) : path_{std::move(path)} {
  constexpr std::uintmax_t size_max = std::uintmax_t{16} << 20U;
  // This fails for a pipe, which can be read only once.
  std::error_code failed;
  if (std::filesystem::file_size(path_, failed) > size_max || failed) return;
  std::ifstream in{path_, std::ios::binary};
  std::string bytes(4, '\0');
  if (!in.read(bytes.data(), std::ssize(bytes)) || !needs_conversion(bytes)) return;
  const auto text = saved_text(bytes.append(std::istreambuf_iterator<char>{in}, {}));
  if (text) converted_ = ::memfd_create("pem", MFD_CLOEXEC);
  if (converted_ < 0 || ::write(converted_, text->data(), text->size()) != std::ssize(*text)) return;
  if (auto own = "/proc/self/fd/" + std::to_string(converted_); ::access(own.c_str(), R_OK) == 0)
    path_ = std::move(own);
}

pem_file::~pem_file() {
  if (converted_ >= 0) ::close(converted_);
}

}  // namespace posthorn
