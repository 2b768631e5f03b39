// A control call: a named operation with JSON arguments, such as "schedules.put". The HTTP API, the worker protocol and the
// C++ library all make the same calls, and the operation checks the permissions.
//
// Threads   plain values.
#pragma once

#include "access/permissions.hpp"
#include "access/user.hpp"
#include "base/result.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace posthorn::control {

// The values are those of `workers::call_error`.
enum class failure_kind : std::uint8_t { invalid, forbidden, not_found, timeout, unavailable };

// Operations and the handlers of built-in kinds throw this to refuse a call.
struct call_failure : std::runtime_error {
  call_failure(failure_kind which, const std::string& text) : std::runtime_error{text}, kind{which} {}
  explicit call_failure(const error& why);
  [[nodiscard]] error as_error() const;

  failure_kind kind;
};

struct call_outcome {
  boost::json::object value{};
  std::optional<call_failure> failure{};
};
// It is called at most once, on any thread, and must neither block nor throw. A node that stops drops it.
using completion = std::function<void(call_outcome)>;

struct caller {
  // Both are null for the node's own program, which may do everything.
  std::shared_ptr<const user> who{};
  std::shared_ptr<const vhost_permissions> permissions{};  // those in the virtual host "/"
  std::string account{};

  // Returns true if the caller has the permission on this name, or on "KIND/" for the name of an actor.
  [[nodiscard]] bool may(permission which, std::string_view name) const;
  // Throws `forbidden` unless `may` is true.
  void require(permission which, std::string_view name) const;
};

struct control_call {
  std::string operation{};
  boost::json::object arguments{};
  caller by{};
};

// Reads the fields of an object, which must outlive it. A null field counts as missing. All functions throw `invalid`.
class argument_reader {
public:
  // Rejects fields that are not `known`.
  argument_reader(const boost::json::object& given, std::initializer_list<std::string_view> known);

  // Returns null if the field is missing.
  [[nodiscard]] const boost::json::value* find(std::string_view name) const;
  // The field must exist, and must not be empty.
  [[nodiscard]] std::string text(std::string_view name) const;
  [[nodiscard]] std::string text_or(std::string_view name, std::string_view otherwise = {}) const;
  // This also accepts digits in a string, as a URL has them.
  [[nodiscard]] std::optional<std::int64_t> number(std::string_view name, std::int64_t least,
                                                   std::int64_t most) const;
  [[nodiscard]] std::optional<bool> flag(std::string_view name) const;

private:
  const boost::json::object& given_;
};

[[noreturn]] void throw_invalid(const std::string& text);

}  // namespace posthorn::control
