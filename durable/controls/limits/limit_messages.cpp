#include "durable/controls/limits/limit_messages.hpp"

#include "base/url.hpp"

namespace posthorn::permits {

std::string name_of_limit(std::string_view given) {
  std::string out;
  for (const char c : given) {
    if (c == '/' || c == '%' || c < ' ' || c > '~') {
      out += '~' + percent_encode({&c, 1}).substr(1);
    } else {
      out += c == ' ' ? '_' : c;
    }
  }
  return out;
}

std::string actor_of_limit(std::string_view name) {
  return std::string{limit_kind} + '/' + name_of_limit(name);
}

}  // namespace posthorn::permits
