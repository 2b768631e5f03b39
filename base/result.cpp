#include "base/result.hpp"

#include <stdexcept>

namespace posthorn {

std::string_view to_string(errc code) noexcept {
  switch (code) {
    case errc::refused: return "refused";
    case errc::overloaded: return "overloaded";
    case errc::unreachable: return "unreachable";
    case errc::corrupted: return "corrupted";
  }
  return "unknown";
}

void throw_exception_from_error(const error& failure, const boost::source_location& where) {
  throw std::logic_error{"a result was used without checking its error: " + failure.text + " at " +
                         where.to_string()};
}

void fail_invariant(std::string_view what, const boost::source_location& where) {
  throw std::logic_error{"broken invariant: " + std::string{what} + " at " + where.to_string()};
}

}  // namespace posthorn
