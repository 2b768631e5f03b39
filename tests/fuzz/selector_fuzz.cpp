// A message selector, optionally followed by a zero byte and a message's properties.
//
// Beyond not crashing, this must hold:
//   1. A refusal says why.
//   2. No message matches both a selector and its negation.
//   3. A selector's text, as it travels to another node, selects the same message.
#include "mailbox/message/selector.hpp"

#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <cstdint>
#include <string>

using posthorn::message_selector;
using posthorn::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text{data, std::find(data, data + size, 0)};
  const auto properties = std::as_bytes(std::span{data, size}).subspan(std::min(size, text.size() + 1));
  const auto selector = message_selector::parse(text);
  require(selector || !selector.error().text.empty(), "a refusal says why");
  if (!selector || !*selector) return 0;
  const bool matches = (*selector)->matches(properties);
  const auto negation = message_selector::parse("NOT (" + text + ")");
  require(!matches || !negation || !(*negation)->matches(properties), "the negation does not match, too");
  const auto again = message_selector::parse((*selector)->text());
  require(again && (*again)->matches(properties) == matches, "the text is the same selector");
  return 0;
}
