// A kind of durable actors, written against Cap'n Proto types:
//
//   node.add(posthorn::durable<bank::Account>("account")
//                .on<bank::Deposit>([](auto& turn, bank::Deposit::Reader deposit) { … })
//                .on<bank::Withdraw>(…)
//                .delivery_limit(5)
//                .dead_letters_to("dead", "accounts")
//                .idle_after(std::chrono::minutes{1}));
//
// Its actors are "account/1", "account/anna" and so on. An actor exists as soon as a message is sent to it.
//
// Ownership   a value, until it is added.
// Threads     handlers run on the node's threads. One actor runs only one handler at a time.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/kinds/actor_kind.hpp"
#include "posthorn/actor_search.hpp"
#include "posthorn/additions.hpp"
#include "posthorn/list_position.hpp"
#include "posthorn/turn.hpp"
#include "posthorn/view.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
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
// Declares the type with which the handler of `request` replies.
void set_reply_type(actor_kind& kind, capnp::StructSchema request, capnp::StructSchema reply);

// Throws `unreadable_message` if the body is not JSON for this schema.
void read_json(capnp::StructSchema schema, std::span<const std::byte> body, capnp::MessageBuilder& to,
               unknown_fields unknown = unknown_fields::refuse);
// The message may come from outside, so all of it is checked before the handler runs. An invalid root throws
// `unreadable_message`; an error further in throws `turn_error`.
[[nodiscard]] std::unique_ptr<capnp::FlatArrayMessageReader> read_flat(capnp::StructSchema schema,
                                                                       const kj::Array<capnp::word>& words);

// Calls `use(Message::Reader)` with the decoded body.
template <class Message, class Use>
void with_body(std::span<const std::byte> body, body_format format, const Use& use,
               unknown_fields unknown = unknown_fields::ignore) {
  if (format == body_format::json) {
    local_builder builder;
    read_json(capnp::Schema::from<Message>(), body, builder, unknown);
    use(builder.getRoot<Message>().asReader());
  } else {
    const auto words = aligned_words(body);
    auto reader = read_flat(capnp::Schema::from<Message>(), words);
    use(reader->template getRoot<Message>());
  }
}

// The same for the message of a turn, whose sender decides about unknown fields.
template <class Message, class Use>
void with_body(const raw_turn& raw, std::span<const std::byte> body, body_format format, const Use& use) {
  with_body<Message>(body, format, use,
                     format == body_format::json ? unknown_fields_of(raw.message()) : unknown_fields::ignore);
}

// Calls `use(State::Reader)` with a stored state, which has the schema's defaults if it is empty.
template <class State, class Use>
auto with_state(std::span<const std::byte> stored, const Use& use) {
  if (stored.empty()) return use(typename State::Reader{});
  const auto words = aligned_words(stored);
  capnp::FlatArrayMessageReader reader{words, without_limits()};
  return use(reader.getRoot<State>());
}

// The type of a query's reply: `Answer`, or else that of the builder which the handler takes last.
template <class Answer, class Handler>
struct answer_type {
  using type = Answer;
};
template <class Handler>
struct answer_type<void, Handler> {
  template <class View, class Question, class Out>
  static Out last_of(std::function<void(View, Question, Out)>);
  using type =
      typename std::remove_cvref_t<decltype(last_of(std::function{std::declval<Handler>()}))>::Builds;
};

// The type of a list's rows: `Row`, or else that of the builder which the function takes last.
template <class Row, class Place>
struct row_type {
  using type = Row;
};
template <class Place>
struct row_type<void, Place> {
  template <class Position, class Reader, class Out>
  static Out last_of(std::function<Position(Reader, Out)>);
  using type = typename std::remove_cvref_t<decltype(last_of(std::function{std::declval<Place>()}))>::Builds;
};

void add_list(actor_kind& kind, const std::string& name, actor_kind::indexer entry_of);
[[nodiscard]] output_rule output_rule_of(const output_options& options, bool is_text);

}  // namespace detail

// These options apply to `durable::changes_to`.
struct change_feed_options {
  bool tombstones =
      false;  // A forgotten actor sends an empty body, which a Kafka topic keeps as a tombstone.
};

// A shard key for `durable::shard_by`: the id up to the first `separator`, or the whole id if it has none.
[[nodiscard]] constexpr shard_key before_first(char separator) noexcept {
  return {shard_key::part::before_separator, separator};
}

template <class State>
class durable {
public:
  // `name` is the prefix of the actors' names. It must not be empty or contain '/'.
  explicit durable(std::string name)
      : kind_{detail::make_kind(std::move(name), capnp::Schema::from<State>())} {
    (void)type_of<State>();
  }
  // The same with the name of a handle. The service does not start unless each message of the handle has a handler.
  template <class... Signatures>
  explicit durable(actor_handle<Signatures...> handle) : durable{std::string{handle.name()}} {
    (promise<typename detail::signature_of<Signatures>::message>(), ...);
  }
  // Copies instead of moving, so that a named kind stays usable after a setter has returned it.
  durable(const durable&) = default;
  // The same.
  durable& operator=(const durable&) = default;

  // Handles messages of this type: `handler(turn<State>&, Message::Reader)`. Bodies are flat Cap'n Proto messages; with the
  // content type application/json they are JSON by the schema's rules, and `type` may be the plain name of the struct.
  template <class Message, class Handler>
  durable& on(Handler handler) & {
    const actor_kind::handler run = [handler = std::move(handler)](
                                        raw_turn& raw, std::span<const std::byte> body, body_format format) {
      turn<State> t{raw};
      detail::with_body<Message>(raw, body, format,
                                 [&](typename Message::Reader message) { handler(t, std::move(message)); });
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

  // Like `on`, and also handles messages without a `type` property, such as those of MQTT clients. Their bodies
  // are read as JSON, whatever their content type. A kind has one such handler.
  template <class Message, class Handler>
  durable&& on_untyped(Handler handler) {
    on<Message>(std::move(handler));
    kind_->handlers[""] = [run = kind_->handlers.at(type_of<Message>())](
                              raw_turn& raw, std::span<const std::byte> body, body_format) {
      run(raw, body, body_format::json);
    };
    return std::move(*this);
  }

  // Handles the failure of a request that this actor has made: an activity that was given up, a workflow that
  // failed, or a query that threw. The handler is `handler(turn<State>&, const std::string& reason)`, and
  // `turn.correlation()` is that of the request. Without one, such failures are dropped.
  template <class Handler>
  durable&& on_error(Handler handler) {
    kind_->handlers[std::string{error_reply_type}] =
        [handler = std::move(handler)](raw_turn& raw, std::span<const std::byte>, body_format) {
          turn<State> t{raw};
          handler(t, error_in(raw.message()));
          t.finish();
        };
    return std::move(*this);
  }

  // Answers messages of this type without a write: `handler(view<State>, Question::Reader, Answer::Builder)`.
  // A query creates no actor, and sees every turn that was answered before it was sent. If the handler throws,
  // the sender gets the reason as an error. `Answer` is only needed if the handler has `auto` parameters.
  template <class Question, class Answer = void, class Handler>
  durable&& query(Handler handler) {
    using answer_struct = typename detail::answer_type<Answer, Handler>::type;
    const actor_kind::handler run = [handler = std::move(handler)](
                                        raw_turn& raw, std::span<const std::byte> body, body_format format) {
      detail::local_builder out;
      detail::with_body<Question>(raw, body, format, [&](typename Question::Reader question) {
        detail::with_state<State>(raw.state_bytes(), [&](typename State::Reader state) {
          auto builder = out.initRoot<answer_struct>();
          handler(view<State>{raw, state}, question, builder);
        });
      });
      detail::reply_with(raw, type_of<answer_struct>(), capnp::Schema::from<answer_struct>(), out);
    };
    detail::add_handler(*kind_, type_of<Question>(), capnp::Schema::from<Question>(), run);
    detail::set_reply_type(*kind_, capnp::Schema::from<Question>(), capnp::Schema::from<answer_struct>());
    kind_->queries.insert({type_of<Question>(), detail::name_of<Question>()});
    return std::move(*this);
  }
  // Adds an index for `node::find`. `value(State::Reader)` returns a text of up to 200 bytes, an integer, a bool
  // or an enum; an empty `std::optional` leaves the actor out. It must depend on the state alone. If it throws,
  // the turn fails. To change what it returns, give the index a new name or raise `schema_version`.
  template <class Value>
  durable&& index(std::string name, Value value) {
    kind_->indexes[std::move(name)] = [value = std::move(value)](std::span<const std::byte> stored) {
      return detail::with_state<State>(
          stored, [&](typename State::Reader state) { return detail::index_text(value(state)); });
    };
    return std::move(*this);
  }
  // Adds a sorted list for `stored_states::page`. `place(State::Reader, Row::Builder)` fills the actor's row, and returns
  // its `list_position`; an empty `std::optional` leaves the actor out. A row has up to 1,024 bytes as JSON. For a list
  // without rows, leave out the builder. `Row` is only needed with `auto` parameters. The rules of `index` apply.
  template <class Row = void, class Place>
  durable&& list(const std::string& name, Place place) {
    detail::add_list(*kind_, name, [place = std::move(place)](std::span<const std::byte> stored) {
      return detail::with_state<State>(stored, [&](typename State::Reader state) {
        if constexpr (std::is_invocable_v<const Place&, typename State::Reader>) {
          return detail::list_text(place(state));
        } else {
          using row_struct = typename detail::row_type<Row, Place>::type;
          detail::local_builder row;
          auto builder = row.initRoot<row_struct>();
          const std::optional<list_position> at = place(state, builder);
          return detail::list_text(at, at ? detail::encode_json(capnp::Schema::from<row_struct>(), row) : "");
        }
      });
    });
    return std::move(*this);
  }
  // Gives each actor this output, which `turn.write` appends to and clients follow. A kind has up to 64 outputs.
  template <class Value>
  durable&& output(output_handle<Value> handle, const output_options& options = {}) {
    kind_->outputs[std::string{handle.name()}] =
        detail::output_rule_of(options, !detail::capnp_struct<Value>);
    return std::move(*this);
  }
  // Forgets an actor, as `turn.forget` does, when it has had no turn for this long and no message waits for it.
  // Queries do not count as turns. Default: never.
  durable&& forget_after(std::chrono::milliseconds time) {
    kind_->forget_after = time;
    return std::move(*this);
  }
  // An actor answers a repeated idempotency key with its first reply for this long. Default: seven days.
  durable&& key_retention(std::chrono::milliseconds time) {
    kind_->key_retention = time;
    return std::move(*this);
  }
  // Sends each new state to this exchange, with the actor's name as the routing key, or else to this queue or
  // stream. The message is part of the turn, and has the headers `x-actor`, `x-version` and `x-revision`. A forgotten
  // actor sends a default state, or a tombstone, with the header `x-forgotten`.
  durable&& changes_to(std::string name, body_format format = body_format::capnp,
                       change_feed_options options = {}) {
    kind_->changes = {std::move(name), format,
                      format == body_format::json ? detail::name_of<State>() : type_of<State>(),
                      options.tombstones};
    return std::move(*this);
  }

  // Handles queued messages that have an earlier name of this type as `Message`. `earlier` is the old struct
  // name, or its id as the log prints it ("0x…"). The fields must be compatible by Cap'n Proto's rules.
  template <class Message>
  durable&& alias(std::string earlier) {
    kind_->aliases[std::move(earlier)] = type_of<Message>();
    return std::move(*this);
  }
  // Like `alias`, for the state. `earlier` is the id that the state's struct had before it was renamed.
  durable&& state_alias(std::uint64_t earlier) {
    kind_->former_state_types.insert(earlier);
    return std::move(*this);
  }
  // Migrates a state from `from_version` to the next version with `change(Old::Reader, New::Builder)`. It is
  // called when an actor wakes with such a state; further migrations follow, up to `schema_version`. `change`
  // must not read a clock or send messages, because it may be called again until a turn has written the new
  // state.
  template <class Old, class New = State, class Change>
  durable&& migrate(std::uint32_t from_version, Change change) {
    (void)detail::is_registered<Old>;  // An import reads old states from JSON.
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

  // Keeps an event log next to the state (event sourcing). `turn.record<Event>` appends an event, and
  // `apply(State::Builder, Event::Reader)` applies it to the state. `apply` is called again for the same
  // event whenever the actor wakes from an older state, and on a copy when an operator inspects the state. It
  // must therefore be deterministic: it must not read a clock or send messages. Keep every event type that
  // was ever recorded: an actor with an event that cannot be applied handles no messages until the type is
  // registered again.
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
  // With an event log, the state is written after this many events; in between, only the events are written.
  // A turn that changes the state directly, not through events, writes it at once. 0 means never, and such a
  // turn then fails. Default: 100.
  durable&& snapshot_every(std::uint32_t events) {
    kind_->journal.snapshot_every = events;
    return std::move(*this);
  }
  // Whether to keep events that the stored state already includes. Default: they are deleted.
  durable&& keep_events(bool keep) {
    kind_->journal.keep_events = keep;
    return std::move(*this);
  }
  // How many messages one actor may set aside with `turn.stash`. Default: 1000.
  durable&& stash_max(std::size_t messages) {
    kind_->stash_max = messages;
    return std::move(*this);
  }

  // How often a message may fail before it is dead-lettered. Default: 100, which takes 14 hours.
  durable&& delivery_limit(std::uint32_t times) {
    kind_->rules.delivery_limit = times;
    return std::move(*this);
  }
  // A request of a workflow that is rejected or given up leaves no dead letter: its run has the failure. Default: the
  // dead letter stays, and is marked as handled.
  durable&& drop_handled_failures(bool drops = true) {
    kind_->drops_handled_failures = drops;
    return std::move(*this);
  }
  // The destination of messages that failed too often, expired or were rejected. Default: the durable queue
  // "KIND.dead".
  durable&& dead_letters_to(std::string exchange, std::string key) {
    kind_->rules.dead_letter_exchange = std::move(exchange);
    kind_->rules.dead_letter_routing_key = std::move(key);
    return std::move(*this);
  }
  // A message expires after it has waited for this long. Default: messages do not expire.
  durable&& message_ttl(std::chrono::milliseconds ttl) {
    kind_->rules.message_ttl = ttl;
    return std::move(*this);
  }
  // The maximum number of messages in a mailbox. Further ones are rejected, and their senders are notified.
  // Default: no limit.
  durable&& mailbox_max(std::uint64_t messages) {
    kind_->rules.length_max = messages;
    kind_->rules.on_overflow = mailbox_rules::overflow::reject_publish;
    return std::move(*this);
  }
  // Allows handlers to block, for example on a disk or another machine. Each awake actor gets its own thread,
  // and its mailbox does not respond while a handler blocks. A handler that exceeds `time_limit` is reported
  // as a problem. An activity (posthorn/activity.hpp) is nearly always the better choice.
  durable&& may_wait(std::chrono::milliseconds time_limit) {
    kind_->may_wait = true;
    kind_->supervision.handler_limit = time_limit;
    return std::move(*this);
  }
  // An actor that has received no message for this long is removed from memory. Default: one minute.
  // With 0, it leaves only when other actors need the memory.
  durable&& idle_after(std::chrono::milliseconds time) {
    kind_->idle_after = time;
    return std::move(*this);
  }
  // The version of the state's schema, to be raised when its meaning changes: a state of a newer version is refused.
  // Default: 0.
  durable&& schema_version(std::uint32_t version) {
    kind_->schema_version = version;
    return std::move(*this);
  }
  // Sets the failure handling: the delay before a failed message is retried, and the limits for each actor.
  // Fields that `rules` leaves unset keep their values; its name and kind are ignored.
  durable&& supervision(child_spec rules) {
    kind_->supervision = completed(std::move(rules), kind_->supervision);
    return std::move(*this);
  }
  // While a message is being retried, later messages wait, so that an actor handles all messages in order.
  // Default: only the later messages of its sender wait.
  durable&& strict_order() {
    kind_->is_strictly_ordered = true;
    return std::move(*this);
  }
  // Spreads the actors over 1 to 256 Raft groups, and so over the nodes of a cluster. The number applies when
  // the cluster first gets the kind; `posthorn actors reshard` raises it later. In a `service`, the service's
  // number applies. Default: no shards.
  durable&& shards(std::uint32_t count) {
    kind_->shards.service = kind_->name;
    kind_->shards.count = count;
    return std::move(*this);
  }
  // Chooses the part of the id that selects the shard: with `before_first('.')`, "booking/s7.12" is in the same
  // shard as "show/s7" of the same service. The key cannot change later. Default: the whole id.
  durable&& shard_by(shard_key key) {
    kind_->shards.key = key;
    return std::move(*this);
  }

  // The definition that `node::add` registers.
  [[nodiscard]] std::shared_ptr<const actor_kind> kind() const { return kind_; }

private:
  template <class Message>
  void promise() {
    kind_->promised[type_of<Message>()] = detail::name_of<Message>();
  }

  std::shared_ptr<actor_kind> kind_;
};

namespace detail {

template <class State>
void add_to(additions& to, const durable<State>& kind) {
  to.kinds.push_back(kind.kind());
}

}  // namespace detail

}  // namespace posthorn
