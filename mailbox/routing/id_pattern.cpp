#include "mailbox/routing/id_pattern.hpp"

namespace posthorn {
namespace {

constexpr std::string_view captured_word = "{id}";

// Moves `offset` past the word and its dot. It exceeds the size of the text after the last word.
std::string_view take_dotted_word(std::string_view text, std::size_t& offset) noexcept {
  const auto word = text.substr(offset, text.find('.', offset) - offset);
  offset += word.size() + 1;
  return word;
}

}  // namespace

id_pattern::id_pattern(std::string_view pattern) {
  for (std::size_t offset = 0; offset <= pattern.size();)
    words_.emplace_back(take_dotted_word(pattern, offset));
}

// After a mismatch, only the last '#' takes another word. That bounds the steps by the product of the lengths.
std::optional<std::string_view> id_pattern::match(std::string_view routing_key) const noexcept {
  if (routing_key.empty()) return std::nullopt;  // It has no words [amqp 34].
  std::optional<std::string_view> id;
  std::size_t index = 0, offset = 0, index_after_hash = 0, offset_after_hash = 0;
  while (offset <= routing_key.size()) {
    if (index < words_.size()) {
      const std::string_view wanted = words_[index++];
      if (wanted == "#") {
        index_after_hash = index;
        offset_after_hash = offset;
        continue;
      }
      const auto word = take_dotted_word(routing_key, offset);
      if (wanted == captured_word) id = word;
      if (wanted == word || wanted == "*" || wanted == captured_word) continue;
    }
    if (index_after_hash == 0) return std::nullopt;
    take_dotted_word(routing_key, offset_after_hash);
    index = index_after_hash;
    offset = offset_after_hash;
  }
  while (index < words_.size() && words_[index] == "#") ++index;
  return index == words_.size() ? id : std::nullopt;
}

std::string id_pattern::binding_key() const {
  std::string key;
  for (const auto& word : words_) key += (word == captured_word ? "*" : word) + '.';
  key.pop_back();
  return key;
}

}  // namespace posthorn
