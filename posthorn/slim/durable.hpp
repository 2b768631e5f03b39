// A kind of durable actors, written against Cap'n Proto types:
//
//   node.add(posthorn::durable<bank::Account>("account")
//                .on<bank::Deposit>([](auto& turn, bank::Deposit::Reader deposit) { … })
//                .on<bank::Withdraw>(…)
//                .delivery_limit(5)
//                .dead_letters_to("dead", "accounts")
//                .idle_after(std::chrono::minutes{1}));
//
// Its actors are "account/1", "account/anna", …: they exist because somebody sends to them.
//
// Ownership   a value, until it is added.
// Threads     handlers run on the node's threads; one actor's never at the same time.
#pragma once

#include "posthorn/standard.hpp"

#include "broker/durable/actor_kind.hpp"
#include "posthorn/slim/turn.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace detail {

// These take a schema instead of a template argument, so that they are compiled once, into the library.

[[nodiscard]] std::shared_ptr<actor_kind> make_kind(std::string name, capnp::StructSchema state);
// Registers the name of a message or event, and how it is printed. `type` is what `type_of` returns for it.
void add_type(actor_kind& kind, const std::string& type, capnp::StructSchema schema);
void add_handler(actor_kind& kind, const std::string& type, capnp::StructSchema schema,
                 const actor_kind::handler& run);

// Throws `unreadable_message` if the body is not JSON for this schema.
void read_json(capnp::StructSchema schema, std::span<const std::byte> body, capnp::MessageBuilder& to);
// The message may come from outside, so all of it is checked before the handler runs. An invalid root throws
// `unreadable_message`; an error further in throws `turn_error`.
[[nodiscard]] std::unique_ptr<capnp::FlatArrayMessageReader> read_flat(capnp::StructSchema schema,
                                                                       const kj::Array<capnp::word>& words);

}  // namespace detail

template <class State>
class durable {
public:
  // `name`: the first part of its actors' names, not empty and without '/'.
  explicit durable(std::string name)
      : kind_{detail::make_kind(std::move(name), capnp::Schema::from<State>())} {}

  // Handles messages of this type: `handler(turn<State>&, Message::Reader)`. Bodies are flat Cap'n Proto messages; with the
  // content type application/json they are JSON by the schema's rules, and `type` may be the plain name of the struct.
  template <class Message, class Handler>
  durable& on(Handler handler) & {
    const actor_kind::handler run = [handler = std::move(handler)](
                                        raw_turn& raw, std::span<const std::byte> body, body_format format) {
      turn<State> t{raw};
      if (format == body_format::json) {
        capnp::MallocMessageBuilder builder;
        detail::read_json(capnp::Schema::from<Message>(), body, builder);
        handler(t, builder.getRoot<Message>().asReader());
      } else {
        const auto words = detail::aligned_words(body);
        auto reader = detail::read_flat(capnp::Schema::from<Message>(), words);
        handler(t, reader->template getRoot<Message>());
      }
      t.finish();
    };
    detail::add_handler(*kind_, type_of<Message>(), capnp::Schema::from<Message>(), run);
    return *this;
  }
  // The same.
  template <class Message, class Handler>
  durable&& on(Handler handler) && {
    on<Message>(std::move(handler));
    return std::move(*this);
  }

  // Messages that wait under an earlier name of this type are handled as of this one: the name of the struct, or its id as the log
  // tells it ("0x…"). The fields have to be the same, as far as Cap'n Proto asks for it.
  template <class Message>
  durable&& alias(std::string earlier) && {
    kind_->aliases[std::move(earlier)] = type_of<Message>();
    return std::move(*this);
  }
  // The same for the state: the id of its struct before it got another name.
  durable&& state_alias(std::uint64_t earlier) && {
    kind_->former_state_types.insert(earlier);
    return std::move(*this);
  }
  // Makes a state of the version behind `from_version` out of one of `from_version`: `change(Old::Reader, New::Builder)`. Called when
  // an actor wakes with such a state; further steps follow, up to `schema_version`. It asks no clock and sends nothing, for
  // it may be called again until a turn has written the new state.
  template <class Old, class New = State, class Change>
  durable&& migrate(std::uint32_t from_version, Change change) && {
    kind_->migrations[from_version] = {
        capnp::typeId<Old>(), capnp::typeId<New>(),
        [change = std::move(change)](std::span<const std::byte> stored) {
          const auto words = detail::aligned_words(stored);
          capnp::FlatArrayMessageReader before{words, detail::without_limits()};
          capnp::MallocMessageBuilder now;
          change(before.getRoot<Old>(), now.initRoot<New>());
          const auto made = capnp::messageToFlatArray(now);
          const auto bytes = detail::bytes_of(made);
          return std::vector<std::byte>{bytes.begin(), bytes.end()};
        }};
    return std::move(*this);
  }

  // Keeps a log of events beside the state: `turn.record<Event>` writes an event, and `apply(State::Builder, Event::Reader)`
  // says what it does to the state. It is called again for the same event whenever the actor wakes from an older state, and
  // on a copy when an operator looks at the state, so it must do the same each time: it asks no clock, and sends nothing.
  // An event type that was ever recorded must stay: an
  // actor with an event that nobody can apply takes no messages until somebody can.
  template <class Event, class Apply>
  durable& on_event(Apply apply) & {
    detail::add_type(*kind_, type_of<Event>(), capnp::Schema::from<Event>());
    kind_->journal.appliers[type_of<Event>()] = [apply = std::move(apply)](capnp::MessageBuilder& state,
                                                                           std::span<const std::byte> event) {
      const auto words = detail::aligned_words(event);
      capnp::FlatArrayMessageReader reader{words, detail::without_limits()};
      apply(state.getRoot<State>(), reader.getRoot<Event>());
    };
    return *this;
  }
  // The same.
  template <class Event, class Apply>
  durable&& on_event(Apply apply) && {
    on_event<Event>(std::move(apply));
    return std::move(*this);
  }
  // With a log of events: the state is written when so many events came since it was, and else only the events are. A turn
  // that changes the state itself, and not by events, writes it at once. 0: never; then such a turn fails. Default: 100.
  durable&& snapshot_every(std::uint32_t events) && {
    kind_->journal.snapshot_every = events;
    return std::move(*this);
  }
  // Whether events stay that the written state has in it. Default: they go.
  durable&& keep_events(bool keep) && {
    kind_->journal.keep_events = keep;
    return std::move(*this);
  }
  // How many messages one actor may set aside with `turn.stash`. Default: 1000.
  durable&& stash_max(std::size_t messages) && {
    kind_->stash_max = messages;
    return std::move(*this);
  }

  // How often a message may fail before it goes to the dead letters. Default: 100, which takes 14 hours.
  durable&& delivery_limit(std::uint32_t times) && {
    kind_->rules.delivery_limit = times;
    return std::move(*this);
  }
  // Where messages go that failed too often, expired or were rejected. Default: into the durable queue "KIND.dead".
  durable&& dead_letters_to(std::string exchange, std::string key) && {
    kind_->rules.dead_letter_exchange = std::move(exchange);
    kind_->rules.dead_letter_routing_key = std::move(key);
    return std::move(*this);
  }
  // A message that waited for so long expires. Default: none does.
  durable&& message_ttl(std::chrono::milliseconds ttl) && {
    kind_->rules.message_ttl = ttl;
    return std::move(*this);
  }
  // How many messages a mailbox takes; more are refused, and their senders told. Default: no limit.
  durable&& mailbox_max(std::uint64_t messages) && {
    kind_->rules.length_max = messages;
    kind_->rules.on_overflow = mailbox_rules::overflow::reject_publish;
    return std::move(*this);
  }
  // Its handlers may wait, for a disk or another machine: each actor that is awake has a thread of its own, and its mailbox
  // answers nobody meanwhile. One that takes longer than this is told as a problem. An activity (posthorn/activity.hpp) is nearly
  // always what you want instead.
  durable&& may_wait(std::chrono::milliseconds time_limit) && {
    kind_->may_wait = true;
    kind_->supervision.handler_limit = time_limit;
    return std::move(*this);
  }
  // An actor that got nothing for so long leaves memory. 0: never. Default: one minute.
  durable&& idle_after(std::chrono::milliseconds time) && {
    kind_->idle_after = time;
    return std::move(*this);
  }
  // The version of the state's schema, to be raised when its meaning changes: a state of a newer version is refused.
  // Default: 0.
  durable&& schema_version(std::uint32_t version) && {
    kind_->schema_version = version;
    return std::move(*this);
  }
  // How failures are met: the pause before a message that failed comes again, and limits for each actor. What the rules leave
  // open stays as it is; name and kind are not looked at.
  durable&& supervision(child_spec rules) && {
    kind_->supervision = completed(std::move(rules), kind_->supervision);
    return std::move(*this);
  }
  // While a message is tried again, those behind it wait, so that an actor handles all in their order. Default: they go on.
  durable&& strict_order() && {
    kind_->is_strictly_ordered = true;
    return std::move(*this);
  }

  // The definition that a node is given.
  [[nodiscard]] std::shared_ptr<const actor_kind> kind() const { return kind_; }

private:
  std::shared_ptr<actor_kind> kind_;
};

}  // namespace posthorn
