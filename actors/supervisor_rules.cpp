#include "actors/supervisor_rules.hpp"

#include <array>

namespace posthorn {

namespace {

template <std::size_t N, class E>
std::string_view name_of(const std::array<std::string_view, N>& names, E value) noexcept {
  const auto n = static_cast<std::size_t>(value);
  return n < N ? names[n] : "unknown";
}

}  // namespace

std::string_view to_string(strategy s) noexcept {
  return name_of(std::array<std::string_view, 4>{"one_for_one", "one_for_all", "rest_for_one", "dynamic"}, s);
}
std::string_view to_string(restart_kind r) noexcept {
  return name_of(std::array<std::string_view, 3>{"permanent", "transient", "temporary"}, r);
}
std::string_view to_string(auto_shutdown a) noexcept {
  return name_of(std::array<std::string_view, 3>{"never", "any_significant", "all_significant"}, a);
}
std::string_view to_string(directive d) noexcept {
  return name_of(std::array<std::string_view, 4>{"restart", "resume", "stop", "escalate"}, d);
}
std::string_view to_string(exit_kind e) noexcept {
  return name_of(std::array<std::string_view, 8>{"normal", "shutdown", "error", "exception", "killed",
                                                 "start_failed", "start_timeout", "overrun"},
                 e);
}

}  // namespace posthorn
