// One actor as a line of JSON, for exports and imports. docs/services/stored-state.md has the format.
//
// Threads   any. `export_line` reads the store.
// Errors    `refused` says what is wrong with the line, or why the actor has none.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "persist/tables/actor_records.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class store;

struct actor_line {
  // With its escapes and a page of others, it still fits into a frame between nodes.
  static constexpr std::size_t size_max = std::size_t{3} << 20U;

  struct message {
    std::string type{}, body{};
    body_format format = body_format::json;
  };
  struct reminder {
    std::string name{};
    message what{};
    std::int64_t at = 0, every = 0;  // a date and a period, in milliseconds
    std::string cron{};              // It replaces both.
  };
  struct map_entry {
    std::string map, key, value;
  };

  std::string actor{};
  std::optional<std::uint64_t> version{};
  std::string state{};  // Like the bodies and the values of maps, it has its types as a trailer.
  std::optional<std::uint64_t> state_type{};  // If it is set, the state is a flat message and not JSON.
  std::optional<std::string> if_tag{};
  std::optional<std::vector<map_entry>> maps{};
  body_format map_format = body_format::json;
  std::optional<std::vector<reminder>> reminders{};
  std::vector<message> messages{};
  bool keeps_types = false;  // The line is an edit without types, so the state gets those of the stored one.

  [[nodiscard]] static result<actor_line> read(std::string_view text);
};

struct export_options {
  const actor_kind* kind = nullptr;  // Without it, a state in Cap'n Proto is written as bytes.
  bool is_state_only = false;
  // Converts a time of the node's clock for durations. Null leaves it as it is.
  std::function<std::int64_t(std::int64_t)> date_of{};
};

// Returns the actor as it was at one moment, or nullopt if it does not exist.
[[nodiscard]] result<std::optional<std::string>> export_line(const store& from, std::string_view name,
                                                             const export_options& options);

// Returns false for a forgotten actor, and for one that has had no turn.
[[nodiscard]] bool has_had_turn(const actor_state& stored) noexcept;
// Returns false for the timers of the node itself, and for the deadlines of asks.
[[nodiscard]] bool is_reminder_of_code(const timer_record& timer, mailbox_id of);
// Returns a hash of the state and its version, which is never 0.
[[nodiscard]] std::uint64_t tag_of(const actor_state& stored);
[[nodiscard]] std::string tag_text(std::uint64_t tag);

// JSON needs UTF-8, so any other id is percent-encoded. No id has a '%' of its own.
[[nodiscard]] std::string name_for_json(std::string_view name);
[[nodiscard]] std::string name_from_json(std::string_view shown);

}  // namespace posthorn
