// The code and data of an error. They travel at the start of its reason, so everything that stores or forwards a reason
// keeps them:
//
//   error-code=no_stock data={"left":0} | sold out
//
// docs/services/errors-and-hooks.md describes the format.
//
// Threads   pure functions.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// The part of an error that programs read.
struct error_info {
  std::string code{};  // 1 to 64 ASCII letters, digits, '_', '.', ':' and '-'
  std::string data{};  // JSON of up to 2,048 bytes, or empty

  // Compares the code and the text of the data.
  friend bool operator==(const error_info&, const error_info&) = default;
};

// A reason, split into the part for people and the part for programs.
struct reason_parts {
  std::string text{};                // It may end with a stack trace.
  std::optional<error_info> info{};  // It is nullopt if the error has no code.
};

// Splits the `text` of a client's error, or the `what()` of a failure.
[[nodiscard]] reason_parts read_reason(std::string_view reason);

// Returns a reason from which `read_reason` reads `info`, and never a code that is part of `text`. If `info` is invalid, the
// reason has no code, and its text says why.
[[nodiscard]] std::string write_reason(std::string_view text, const std::optional<error_info>& info = {});

// Returns the number of bytes before the text. It does not check the data.
[[nodiscard]] std::size_t size_of_error_info(std::string_view reason) noexcept;

// Puts `context` before the text of a reason.
[[nodiscard]] std::string reason_with_context(std::string_view context, std::string_view reason);

// The `what()` of an exception with this base is a whole reason. That of any other is plain text.
struct carries_reason {};

}  // namespace posthorn
