// A message selector: a condition on a message's properties and headers, in JMS syntax
// (docs/broker/selectors.md).
//
// Time      only the function UTC() reads a clock.
// Threads   immutable; any number of threads may share one.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

class envelope;
class field_table;
class message_selector;
struct selector_node;
using selector_ptr = std::shared_ptr<const message_selector>;

// The argument of consumers and bindings that contains a selector.
inline constexpr std::string_view selector_argument = "x-selector";

class message_selector {
public:
  static constexpr std::size_t size_max = 4096, depth_max = 64;

  // Returns null for a blank text, which selects every message. An error says what is wrong, and where.
  static result<selector_ptr> parse(std::string_view text);

  // Reads the original sections of a message that was published with AMQP 1.0.
  [[nodiscard]] bool matches(const envelope& message) const;
  // Reads only the AMQP 0-9-1 properties.
  [[nodiscard]] bool matches(std::span<const std::byte> properties) const;
  // For a caller that has decoded the headers already. `message` adds its original sections.
  [[nodiscard]] bool matches(std::span<const std::byte> properties, const field_table& headers,
                             const envelope* message = nullptr) const;
  [[nodiscard]] const std::string& text() const noexcept { return text_; }

private:
  message_selector() = default;

  std::string text_;
  std::shared_ptr<const selector_node> root_;
};

// Parses `x-selector`. Returns null if the argument is missing or blank.
[[nodiscard]] result<selector_ptr> selector_in(const field_table& arguments);

}  // namespace posthorn
