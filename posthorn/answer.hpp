// Messages that a program reads outside of turns: replies, actor states and consumed messages.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/turn.hpp"

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// A decoded reply, which owns its bytes.
template <class Message>
class answer_of {
public:
  // Copies and reads the body of a message. Throws `unreadable_message` if it is not a valid `Message`.
  explicit answer_of(const envelope& message) : answer_of{message.body()} {}
  // The same, from the bytes of a body.
  explicit answer_of(std::span<const std::byte> flat)
      : words_{detail::checked_words(flat, detail::name_of<Message>())},
        reader_{words_, detail::without_limits()} {}
  // Returns a reader that is valid for the lifetime of this object.
  [[nodiscard]] typename Message::Reader operator*() { return reader_.getRoot<Message>(); }
  // The same.
  [[nodiscard]] typename Message::Reader get() { return reader_.getRoot<Message>(); }

private:
  kj::Array<capnp::word> words_;
  capnp::FlatArrayMessageReader reader_;
};

// A reader that owns its bytes. A text, a list or a plain reader that it returns is valid only while it or a copy exists.
template <class Message>
class client_reply : public Message::Reader {
public:
  // Called by the client.
  explicit client_reply(std::shared_ptr<answer_of<Message>> owner)
      : Message::Reader{owner->get()}, owner_{std::move(owner)} {}

private:
  std::shared_ptr<answer_of<Message>> owner_;
};

namespace detail {

// Returns an error if there is no reply, or if the reply has another type.
[[nodiscard]] std::optional<error> check_answer(std::string_view from, const result<envelope_ptr>& answer,
                                                const std::string& type);
[[nodiscard]] error unreadable_answer(std::string_view from, const unreadable_message& why);

}  // namespace detail

// Reads the reply to a request as an `Answer`. Returns `refused` if it has another type.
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
