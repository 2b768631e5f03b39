// Messages that a program reads outside of turns: replies, actor states and consumed messages.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/turns/parsed_message.hpp"
#include "posthorn/turn.hpp"

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// A reader that owns its bytes. A text, a list or a plain reader that it returns is valid only while it or a copy exists.
template <class Message>
class client_reply : public Message::Reader {
public:
  // Called by `answer_of` and the test nodes.
  client_reply(typename Message::Reader reader, std::shared_ptr<parsed_message> owner)
      : Message::Reader{reader}, owner_{std::move(owner)} {}

  // Lets a variable move on to another reader, such as a part of its message. It keeps its bytes.
  client_reply& operator=(const typename Message::Reader& other) {
    static_cast<typename Message::Reader&>(*this) = other;
    return *this;
  }

private:
  std::shared_ptr<parsed_message> owner_;
};

// A decoded reply, which owns its bytes.
template <class Message>
class answer_of {
public:
  // Copies and reads the body of a message. Throws `unreadable_message` if it is not a valid `Message`.
  explicit answer_of(const envelope& message) : answer_of{message.body()} {}
  // The same, from the bytes of a body.
  explicit answer_of(std::span<const std::byte> flat)
      : message_{parsed_message::checked(std::vector<std::byte>(flat.begin(), flat.end()),
                                         capnp::Schema::from<Message>())} {}
  // Called by a map.
  explicit answer_of(std::shared_ptr<parsed_message> message) : message_{std::move(message)} {}

  // Returns a reader that shares the bytes, so it may outlive this object.
  [[nodiscard]] client_reply<Message> get() const { return {message_->reader.getRoot<Message>(), message_}; }
  // The same.
  [[nodiscard]] client_reply<Message> operator*() const { return get(); }

private:
  std::shared_ptr<parsed_message> message_;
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
