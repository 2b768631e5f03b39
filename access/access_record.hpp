// The names of the records in which the access registry is stored: a letter for the kind, then the name of what it holds.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

struct record_kind {
  static constexpr char user = 'u', vhost = 'v', node = 'g', group = 'j', service = 's', deleted_kind = 'd',
                        builtin = 'b';
};

[[nodiscard]] inline bool is_service_record(std::string_view name) noexcept {
  return name.starts_with(record_kind::service) || name.starts_with(record_kind::deleted_kind);
}

[[nodiscard]] inline std::string record_name(char kind, std::string_view name) {
  return std::string(1, kind) + std::string{name};
}

// Returns the kind and the name in a record of `record_kind::builtin`. The name is empty in the record of the kind itself.
[[nodiscard]] inline std::pair<std::string, std::string_view> builtin_named_in(std::string_view record) {
  const auto slash = std::min(record.find('/'), record.size());
  return {std::string{record.substr(1, slash - 1)}, record.substr(std::min(slash + 1, record.size()))};
}

}  // namespace posthorn
