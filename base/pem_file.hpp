// Lets OpenSSL and libldap read a PEM file that has a byte order mark or is in UTF-16. They take a path, so the converted
// text is in an anonymous file in memory while this object lives. Any other file keeps its own path, and its reader
// reports what is wrong with it.
#pragma once

#include <string>

namespace posthorn {

class pem_file {
public:
  explicit pem_file(std::string path);
  ~pem_file();
  pem_file(const pem_file&) = delete;
  pem_file& operator=(const pem_file&) = delete;

  [[nodiscard]] const char* c_str() const noexcept { return path_.c_str(); }

private:
  std::string path_;
  int converted_ = -1;
};

}  // namespace posthorn
