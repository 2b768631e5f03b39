// A setting of your own program, which `run` reads together with those of the node. See docs/services/cpp.md.
//
//   int limit = 500;
//   posthorn::app_setting("card_limit", limit, "largest charge, in cents").between(1, 10'000)
//
// This is `card_limit` in the table [app] of the configuration file, POSTHORN_APP_CARD_LIMIT and --app-card-limit.
//
// Ownership   it refers to the variable, which must outlive `run`.
// Threads     `run` writes the variable once, before any handler runs.
#pragma once

#include "posthorn/standard.hpp"

#include "base/program_setting.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <type_traits>
#include <utility>

namespace posthorn {

// Binds a key to a variable, whose present value is the default.
class app_setting {
public:
  // `key` consists of lowercase letters, digits and '_'. The variable is a bool, an integer, a double, a std::string, a
  // std::chrono::milliseconds or a std::vector<std::string>.
  template <class Value>
  app_setting(std::string key, Value& variable, std::string help)
      : definition_{"app", std::move(key), std::move(help), {}} {
    constexpr bool is_integer = std::is_integral_v<Value> && !std::is_same_v<Value, bool>;
    using stored = std::conditional_t<is_integer, std::int64_t, Value>;
    static_assert(
        !std::is_const_v<Value> &&
            std::is_constructible_v<program_setting::value_type, std::in_place_type_t<stored>>,
        "a setting needs a non-const bool, integer, double, std::string, std::chrono::milliseconds or "
        "std::vector<std::string>");
    definition_.value = static_cast<stored>(variable);
    if constexpr (is_integer) {
      using limits = std::numeric_limits<Value>;
      definition_.min = limits::min();
      if constexpr (limits::digits < 64) definition_.max = limits::max();
    }
    assign_ = [&variable](const program_setting::value_type& value) {
      variable = static_cast<Value>(std::get<stored>(value));
    };
  }

  // Limits an integer. Default: the range of its type.
  app_setting& between(std::int64_t min, std::int64_t max) {
    definition_.min = std::max(definition_.min, min);
    definition_.max = std::min(definition_.max, max);
    return *this;
  }
  // The string is never printed, and has no flag. The further setting KEY_file names a file that contains it.
  app_setting& secret() {
    definition_.is_secret = true;
    return *this;
  }
  // The program does not start unless the setting is set.
  app_setting& required() {
    definition_.is_required = true;
    return *this;
  }

  // The declaration that `run` reads.
  [[nodiscard]] const program_setting& definition() const noexcept { return definition_; }
  // Writes the variable. `value` has the type of the definition's.
  void assign(const program_setting::value_type& value) const { assign_(value); }

private:
  program_setting definition_;
  std::function<void(const program_setting::value_type&)> assign_;
};

}  // namespace posthorn
