// Messages that a program reads outside of turns: answers, states, and what it consumes.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/turn.hpp"

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

// An answer, with the bytes that it stands in.
template <class Message>
class answer_of {
public:
  // Reads a message with this type of body, which is copied. Throws `unreadable_message` when it is none.
  explicit answer_of(const envelope& message) : answer_of{message.body()} {}
  // The same of its octets.
  explicit answer_of(std::span<const std::byte> flat)
      : words_{detail::checked_words(flat, detail::name_of<Message>())},
        reader_{words_, detail::without_limits()} {}
  // Valid as long as this is.
  [[nodiscard]] typename Message::Reader operator*() { return reader_.getRoot<Message>(); }
  // The same.
  [[nodiscard]] typename Message::Reader get() { return reader_.getRoot<Message>(); }

private:
  kj::Array<capnp::word> words_;
  capnp::FlatArrayMessageReader reader_;
};

namespace detail {

// Returns the error if there is no answer, or if the answer has another type.
[[nodiscard]] std::optional<error> check_answer(std::string_view from, const result<envelope_ptr>& answer,
                                                const std::string& type);
[[nodiscard]] error unreadable_answer(std::string_view from, const unreadable_message& why);

}  // namespace detail

// Reads the message that came for a question as an answer of this type. `refused`: it has another type.
template <class Answer>
[[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> answer_as(std::string_view from,
                                                                   const result<envelope_ptr>& answer) {
  if (const auto failed = detail::check_answer(from, answer, type_of<Answer>())) return *failed;
  try {
    return std::make_unique<answer_of<Answer>>(**answer);
  } catch (const unreadable_message& e) {
    return detail::unreadable_answer(from, e);
  }
}

}  // namespace posthorn
