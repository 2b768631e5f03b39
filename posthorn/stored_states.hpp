// Lists, reads, edits, exports, imports, migrates and erases the stored states of actors. See docs/reference/state-api.md.
//
//   const posthorn::stored_states states{node};
//   auto page = states.page<Summary>({.kind = "order", .list = "ofCustomer", .value = "anna"});
//   auto report = states.import_file("orders.jsonl");
//
// Ownership   a value that must not outlive its node, client or test node.
// Threads     any but an actor's, because the calls block.
// Errors      `overloaded` while a shard has no leader or a list is being built; otherwise mostly `refused`. Exports,
//             imports and migrations repeat a request for 30 seconds before they return `overloaded`.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/list_position.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Selects actors of one kind.
struct actor_list_filter {
  std::string kind{};                     // It is required.
  std::string list{};                     // a list or an index; empty for all actors, by their ids
  list_value value{};                     // The actors have this value in the list.
  std::optional<list_sort_key> from{};    // Their key is at least this.
  std::optional<list_sort_key> before{};  // Their key is less than this.
  bool descending = false;                // The greatest key is first.
};

// A page may be short although another one follows. `Row` is a reader, or JSON in a string.
template <class Row>
struct actor_list_page {
  // One actor.
  struct item {
    std::string id;  // its name without the kind
    double sort;     // It is 0 without a sorted list.
    Row row;         // The list's function has filled it.
  };

  std::vector<item> rows{};    // They are in the order of the list.
  std::string next{};          // It is the `after` of the next page, or empty on the last one.
  bool is_rebuilding = false;  // Some rows may still be those of the former `schema_version`.
  std::uint64_t omitted = 0;   // The list lacks this many actors, whose code failed or whose state is newer.
};

// The size of a list.
struct actor_list_count {
  std::uint64_t count = 0;     // The pages would have this many rows.
  bool is_rebuilding = false;  // as in a page
  std::uint64_t omitted = 0;   // as in a page
};

// A state as it is stored. No migration has run on it. `State` is a reader, or JSON in a string.
template <class State>
struct tagged_state {
  State state;                           // It has no maps or reminders.
  std::optional<std::uint64_t> version;  // its `schema_version`; nullopt if the actor has never changed it
  std::string tag;                       // a hash of both, for `if_tag`
};

// These options apply to `put`.
struct state_put_options {
  std::optional<std::uint64_t> version{};  // The migrations from this version run. Default: the kind's.
  std::optional<std::string> if_tag{};     // With another tag, the error has `error_detail::conflict`.
  std::string reason{};                    // The audit log has it.
};

// This says what an import does with a reminder whose time has passed.
enum class overdue_reminders : std::uint8_t {
  refuse,  // Its line fails.
  fire,    // It fires at once.
  drop,    // It is dropped. A periodic one goes on at its next time.
};

// These options apply to an import.
struct state_import_options {
  bool replace = false;                                   // Without it, an actor that exists is skipped.
  bool dry_run = false;                                   // The report says what would happen.
  bool allow_unknown_fields = false;                      // It applies to kinds in TypeScript and Python.
  bool with_messages = false;                             // Without it, a line with `messages` fails.
  overdue_reminders overdue = overdue_reminders::refuse;  // See the enum.
  std::string reason{};                                   // The audit log has it.
};

// An actor, or a line, that an operation has left out.
struct state_failure {
  std::string actor{};     // "kind/id"; empty for a line that cannot be read
  std::string reason{};    // one sentence
  std::uint64_t line = 0;  // its number in an import, from 1
};

// The outcome of an import.
struct state_import_report {
  std::uint64_t created = 0;            // new actors
  std::uint64_t replaced = 0;           // actors that existed
  std::uint64_t skipped = 0;            // actors that existed, and were left as they are
  std::vector<state_failure> failed{};  // These lines have changed nothing.
};

// The outcome or the progress of an export, a migration or a republication.
struct state_report {
  std::uint64_t done = 0;               // the number of actors
  std::vector<state_failure> failed{};  // The operation has gone on after these.
};

// These options apply to `forget` and `forget_prefix`.
struct forget_options {
  bool all_traces = false;  // This also erases messages, recorded replies, dead letters and a run's children.
};

// The numbers of what was erased. The last three are 0 without `all_traces`.
struct forget_report {
  std::uint64_t forgotten = 0;     // actors and runs
  std::uint64_t messages = 0;      // messages that waited for them
  std::uint64_t replies = 0;       // replies that were recorded under idempotency keys
  std::uint64_t dead_letters = 0;  // their dead letters
};

namespace detail {

using state_calls = std::function<result<std::string>(std::string_view, std::string_view)>;

// Both return a flat message that is safe to read.
[[nodiscard]] result<std::vector<std::byte>> flat_row(capnp::StructSchema schema, std::string_view json);
[[nodiscard]] result<std::vector<std::byte>> flat_state(capnp::StructSchema schema, std::string_view line);

}  // namespace detail

// The stored states of a node or a cluster. A `prefix` is "kind/", or that and the start of ids.
class stored_states {
public:
  // Gets each line of an export, without a newline. Its error ends the export.
  using line_writer = std::function<result<void>(std::string_view line)>;
  // Is called after each page of actors.
  using progress = std::function<void(const state_report&)>;

  // `of` is a node, a client or a test node. A test node runs before each call, so that its lists are complete.
  template <class Node>
  requires requires(Node& one) { one.control("", ""); }
  explicit stored_states(Node& of) {
    if constexpr (requires { of.advance(std::chrono::milliseconds{}); }) {
      call_ = [&of](std::string_view name, std::string_view json) {
        return of.run(), of.control(name, json);
      };
      pause_ = [&of](std::chrono::milliseconds time) { of.advance(time); };
    } else {
      call_ = [&of](std::string_view name, std::string_view json) { return of.control(name, json); };
    }
  }

  // Returns up to `count_max` actors, which may be 1 to 1,000, with their rows as JSON. No actor wakes.
  [[nodiscard]] result<actor_list_page<std::string>> page(const actor_list_filter& filter,
                                                          std::size_t count_max = 100,
                                                          std::string_view after = "") const;
  // The same with typed rows. Fields that `Row` lacks are ignored.
  template <class Row>
  [[nodiscard]] result<actor_list_page<client_reply<Row>>> page(const actor_list_filter& filter,
                                                                std::size_t count_max = 100,
                                                                std::string_view after = "") const {
    const auto plain = page(filter, count_max, after);
    if (!plain) return plain.error();
    actor_list_page<client_reply<Row>> out{{}, plain->next, plain->is_rebuilding, plain->omitted};
    for (const auto& one : plain->rows) {
      const auto flat = detail::flat_row(capnp::Schema::from<Row>(), one.row);
      if (!flat) return flat.error();
      out.rows.push_back({one.id, one.sort, answer_of<Row>{*flat}.get()});
    }
    return out;
  }
  // Counts the actors that the pages would have.
  [[nodiscard]] result<actor_list_count> count(const actor_list_filter& filter) const;
  // Returns the number of actors for each stored `schema_version`.
  [[nodiscard]] result<std::map<std::uint64_t, std::uint64_t>> versions(std::string_view kind) const;

  // Returns the state of "kind/id". If there is none, the error has `error_detail::not_found`.
  template <class State>
  [[nodiscard]] result<tagged_state<client_reply<State>>> get(std::string_view name) const {
    const auto line = line_of(name);
    if (!line) return line.error();
    const auto flat = detail::flat_state(capnp::Schema::from<State>(), line->state);
    if (!flat) return flat.error();
    return tagged_state<client_reply<State>>{answer_of<State>{*flat}.get(), line->version, line->tag};
  }
  // The same as JSON, also for a kind in another language. It is refused if JSON would lose something.
  [[nodiscard]] result<tagged_state<std::string>> get_json(std::string_view name) const;
  // Creates the actor or replaces its state, and returns the new tag. Its maps, reminders and messages stay.
  template <class State, class Fill>
  [[nodiscard]] result<std::string> put(std::string_view name, Fill&& fill,
                                        const state_put_options& options = {}) const {
    return detail::with_message<State>(fill,
                                       [&](const typed_message& m) { return put_flat(name, m, options); });
  }
  // The same from JSON, also for a kind in another language.
  [[nodiscard]] result<std::string> put_json(std::string_view name, std::string_view state,
                                             const state_put_options& options = {}) const;
  // Erases the actor or run "kind/id", as `posthorn actors forget` does. It is not an error if it does not exist.
  [[nodiscard]] result<forget_report> forget(std::string_view name, const forget_options& options = {}) const;
  // The same for all actors with a prefix. After an error, some of them may be erased.
  [[nodiscard]] result<forget_report> forget_prefix(std::string_view prefix,
                                                    const forget_options& options = {}) const;

  // Writes a line for each actor. With `state_only`, the lines have no maps and reminders.
  [[nodiscard]] result<state_report> export_lines(std::string_view prefix, const line_writer& write,
                                                  bool state_only = false) const;
  // Imports the lines of a text. A bad line is in the report, and is no error. After an error, some lines may be imported.
  [[nodiscard]] result<state_import_report> import_lines(std::string_view text,
                                                         const state_import_options& options = {}) const;
  // The same for a file.
  [[nodiscard]] result<state_import_report> import_file(const std::string& path,
                                                        const state_import_options& options = {}) const;
  // Stores the current version of each state that has a lower one.
  [[nodiscard]] result<state_report> migrate(std::string_view prefix, const progress& on_progress = {}) const;
  // Sends each state to the change feed, with a new revision.
  [[nodiscard]] result<state_report> republish(std::string_view prefix,
                                               const progress& on_progress = {}) const;

private:
  // The `state` of the result is the whole line.
  [[nodiscard]] result<tagged_state<std::string>> line_of(std::string_view name) const;
  [[nodiscard]] result<std::string> put_flat(std::string_view name, const typed_message& state,
                                             const state_put_options& options) const;

  detail::state_calls call_;
  std::function<void(std::chrono::milliseconds)> pause_;  // null unless the time is virtual
};

}  // namespace posthorn
