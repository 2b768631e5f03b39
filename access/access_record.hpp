// The names of the records in which the access registry is stored: a letter for the kind, then the name of what it holds.
#pragma once

#include <string>
#include <string_view>

namespace posthorn {

struct record_kind {
  static constexpr char user = 'u', vhost = 'v', node = 'g', group = 'j';
};

[[nodiscard]] inline std::string record_name(char kind, std::string_view name) {
  return std::string(1, kind) + std::string{name};
}

}  // namespace posthorn
