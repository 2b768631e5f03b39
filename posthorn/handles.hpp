// A handle gives a kind's name and its messages to the compiler. The code that serves the kind and the code that calls it
// share the handle, so a wrong name or message does not compile. Each message is written as `Reply(Message)`:
//
//   inline constexpr posthorn::actor_handle<Stock(Take), void(Add)> stock{"stock"};
//   inline constexpr posthorn::activity_handle<Receipt(Payment)> charge{"charge"};
//   inline constexpr posthorn::workflow_handle<Receipt(Order), void(Approve)> order{"order"};
//
//   auto left = co_await w.ask<Take>(stock["lamp"], 1h, fill);
//
// Ownership   a handle refers to its name, which is a literal. An address owns its name.
#pragma once

#include "posthorn/standard.hpp"

#include <capnp/blob.h>

#include <concepts>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace detail {

template <class T>
concept capnp_struct = requires {
  typename T::Reader::Reads;
};

template <class Signature>
struct signature_of {
  static_assert(sizeof(Signature*) == 0,
                "write each message of a handle as Reply(Message), or as void(Message)");
};
template <class Reply, class Message>
struct signature_of<Reply(Message)> {
  static_assert(capnp_struct<Message> && (capnp_struct<Reply> || std::is_void_v<Reply>),
                "the messages and replies of a handle must be Cap'n Proto structs");
  using reply = Reply;
  using message = Message;
};

template <class Message, class... Signatures>
struct find_reply {
  using type = void;
};
template <class Message, class First, class... Rest>
struct find_reply<Message, First, Rest...>
    : std::conditional_t<std::is_same_v<Message, typename signature_of<First>::message>,
                         std::type_identity<typename signature_of<First>::reply>,
                         find_reply<Message, Rest...>> {};

template <class Message, class... Signatures>
inline constexpr int message_count = (0 + ... +
                                      std::is_same_v<Message, typename signature_of<Signatures>::message>);

// Not defined and not constexpr, so that the compiler's error names the mistake.
void the_name_of_a_handle_must_not_be_empty_or_contain_a_slash();

}  // namespace detail

// One actor or run, such as `stock["lamp"]`.
template <class Handle>
class actor_address {
public:
  // `name` is "kind/id".
  explicit actor_address(std::string name) : name_{std::move(name)} {}

  // Returns "kind/id", for the functions that take a name.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  // The same, but it does not compile unless the handle lists the message.
  template <class Message>
  [[nodiscard]] const std::string& name_for() const noexcept {
    static_assert(Handle::template accepts<Message>,
                  "the receiver does not accept this message: send one that its handle lists");
    return name_;
  }

private:
  std::string name_;
};

namespace detail {

template <class... Signatures>
class kind_handle {
  static_assert(((message_count<typename signature_of<Signatures>::message, Signatures...> == 1) && ...),
                "a handle lists each message only once");

public:
  template <class Message>
  static constexpr bool accepts = message_count<Message, Signatures...> != 0;
  // It is void for a message without a reply.
  template <class Message>
  using reply_to = typename find_reply<Message, Signatures...>::type;

  consteval explicit kind_handle(std::string_view name) : name_{name} {
    if (name.empty() || name.find('/') != std::string_view::npos)
      the_name_of_a_handle_must_not_be_empty_or_contain_a_slash();
  }
  [[nodiscard]] constexpr std::string_view name() const noexcept { return name_; }

protected:
  template <class Id>
  [[nodiscard]] std::string name_with(const Id& id) const {
    auto out = std::string{name_} + '/';
    if constexpr (std::is_convertible_v<const Id&, std::string_view>) {
      return out.append(std::string_view{id});
    } else if constexpr (std::is_convertible_v<const Id&, capnp::Text::Reader>) {
      const capnp::Text::Reader text = id;
      return out.append(text.begin(), text.size());
    } else {
      static_assert(std::integral<Id>, "an id is a text or an integer");
      return out + std::to_string(id);
    }
  }

private:
  std::string_view name_;
};

}  // namespace detail

// Names a kind of actors, with its messages and queries.
template <class... Signatures>
class actor_handle : public detail::kind_handle<Signatures...> {
public:
  // `name` is the prefix of the actors' names.
  consteval explicit actor_handle(std::string_view name) : detail::kind_handle<Signatures...>{name} {}
  // Returns the actor with this id, which is a text or an integer.
  template <class Id>
  [[nodiscard]] actor_address<actor_handle> operator[](const Id& id) const {
    return actor_address<actor_handle>{this->name_with(id)};
  }
};

// Names an activity: `Result(Request)`.
template <class Signature>
class activity_handle : public detail::kind_handle<Signature> {
public:
  // The struct of a call.
  using request = typename detail::signature_of<Signature>::message;
  // The struct of its result.
  using result = typename detail::signature_of<Signature>::reply;
  static_assert(!std::is_void_v<result>, "an activity needs a struct as its result, which may be empty");

  // `name` must not be that of an actor kind.
  consteval explicit activity_handle(std::string_view name) : detail::kind_handle<Signature>{name} {}
};

// Names a workflow. `Start` is `Result(Input)`. Each further message is a signal, `void(Signal)`, or an update,
// `Reply(Update)`.
template <class Start, class... Messages>
class workflow_handle : public detail::kind_handle<Start, Messages...> {
public:
  // The struct that starts a run.
  using input = typename detail::signature_of<Start>::message;
  // The struct of a run's result, or void.
  using result = typename detail::signature_of<Start>::reply;

  // `name` is the prefix of the runs' names.
  consteval explicit workflow_handle(std::string_view name) : detail::kind_handle<Start, Messages...>{name} {}
  // Returns the run with this id, which is a text or an integer.
  template <class Id>
  [[nodiscard]] actor_address<workflow_handle> operator[](const Id& id) const {
    return actor_address<workflow_handle>{this->name_with(id)};
  }
};

namespace detail {

// The type of the reply to a message, or void.
template <class Handle, class Message>
using reply_of = typename Handle::template reply_to<Message>;

template <class Handle, class Message>
struct checked_reply {
  static_assert(Handle::template accepts<Message>,
                "the receiver does not accept this message: send one that its handle lists");
  static_assert(!Handle::template accepts<Message> || !std::is_void_v<reply_of<Handle, Message>>,
                "the handle lists no reply to this message: use send");
  using type = reply_of<Handle, Message>;
};
template <class Handle, class Message>
using needed_reply = typename checked_reply<Handle, Message>::type;

}  // namespace detail

}  // namespace posthorn
