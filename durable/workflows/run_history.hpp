// Stores one run. Its record is the actor's state, and its history, signals and compensations are in the
// actor's maps. A turn writes only the record and what it appends, so its cost does not grow with the run.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
// Errors      `turn_error`; `run_stopped` if the history is too large.
#pragma once

#include "durable/calls/call.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workflows/attributes.hpp"
#include "durable/workflows/step.hpp"

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace posthorn::workflows {

// The values are stored.
enum class run_state : std::uint8_t { none, running, compensating, completed, failed, cancelled, terminated };
// A compensating run then ends, continues at the steps that failed, starts from the beginning, or is reset.
enum class run_restart : std::uint8_t { none, resume, anew, reset };
// The clean-up code of a cancelled run waits for the closing steps, and is then started. Before that, the cancellation may
// be deferred until the code has got the earlier events.
enum class run_cleanup : std::uint8_t { none, waiting, started, deferred };
[[nodiscard]] std::string_view to_string(run_state state) noexcept;
[[nodiscard]] run_state state_in(std::span<const std::byte> stored_record);
// It also returns true for a run whose undo is stuck.
[[nodiscard]] bool has_failed_compensation(std::span<const std::byte> stored_record);

// The fields of `Run` in durable/workflow.capnp.
struct run_record {
  static constexpr std::string_view no_parent = "-";

  run_state state = run_state::none;
  std::uint64_t nonce = 0;
  std::int64_t started_at = 0, ended_at = 0;
  std::vector<std::string> callers{};
  value_ptr result{}, progress{};
  std::string failure{};
  bool is_cancelled = false;
  std::uint32_t retries = 0, chunk_count = 0, entry_count = 0, step_count = 0, signal_count = 0,
                undo_count = 0;
  std::uint64_t history_size = 0, last_signal = 0;
  std::vector<std::byte> tail{};
  std::uint32_t unsent_count = 0, closing_count = 0;
  bool has_failed_compensation = false;
  std::string warning{}, parent{};
  run_restart restart = run_restart::none;
  value_ptr next_input{};
  std::int64_t undone_at = 0, parent_undone_at = 0, retried_at = 0;
  std::string release{};
  attribute_map attributes{};
  std::uint32_t update_count = 0, unanswered_count = 0;
  run_cleanup cleanup = run_cleanup::none;
  std::uint64_t continuations = 0, parent_continuations = 0;
  std::uint32_t resets = 0, reset_step = 0;
  std::string reset_token{};
  std::uint32_t unpacked_tail_size = 0;
  std::string starter{};
  std::vector<std::string> joiners{};
  std::vector<std::uint32_t> lost_steps{};
  std::uint64_t key_state = 0;
  std::int64_t last_since = 0;
  bool had_unknown_outcome = false;
  std::int64_t begins_at = 0;
  std::string traceparent{}, tracestate{};
  bool is_unheard = false;
  std::uint32_t undoing_count = 0;
  bool is_finishing = false, is_undo_stuck = false;

  [[nodiscard]] bool has_ended() const noexcept { return state >= run_state::completed; }
  [[nodiscard]] bool is_cleaning_up() const noexcept {
    return state == run_state::running && cleanup == run_cleanup::started;
  }
  [[nodiscard]] bool is_cancellation_deferred() const noexcept { return cleanup == run_cleanup::deferred; }
  // Discards the result or the continuation of a run that waits for its early undos.
  void stop_finishing() noexcept {
    if (is_finishing) result = next_input = nullptr;
    is_finishing = false;
  }
  // Returns true if the code is running, or will be after the closing steps.
  [[nodiscard]] bool has_live_code() const noexcept {
    return state == run_state::running || restart == run_restart::reset || cleanup == run_cleanup::waiting;
  }
};

// Returns an empty record if there are no bytes.
[[nodiscard]] run_record record_in(std::span<const std::byte> stored_record);

// Some `started` entries of a run, by their steps, in one of the actor's maps.
class step_set {
public:
  // `count` is part of the run's record, and saves reading an empty map.
  step_set(raw_turn& turn, std::string_view map, std::uint32_t& count)
      : turn_{turn}, map_{map}, count_{count} {}

  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  [[nodiscard]] std::optional<history_entry> find(std::uint32_t step) const;
  [[nodiscard]] std::optional<history_entry> first_after(std::uint32_t step) const;
  void add(const history_entry& entry);
  // Returns false if the step is not in the set.
  bool erase(std::uint32_t step);
  void clear();

private:
  raw_turn& turn_;
  std::string_view map_;
  std::uint32_t& count_;
};

struct kept_message {
  value_ptr content{};
  std::string caller{};        // the reply address of an update; empty if nobody waits
  std::int64_t stored_at = 0;  // by `run_clock`; 0 if it is unknown, which counts as long ago
  std::string key{};           // in the inbox's map

  // Returns true if it was kept before the other, which may be in the other inbox.
  [[nodiscard]] bool precedes(const kept_message& other) const noexcept;
};

// The signals or the updates that the code has not read. Those of one type are taken in the order in which they came.
class run_inbox {
public:
  // `count` and `last` are part of the run's record.
  run_inbox(raw_turn& turn, std::string_view map, std::uint32_t& count, std::uint64_t& last)
      : turn_{turn}, map_{map}, count_{count}, last_{last} {}

  void push_back(const value& content, const std::string& caller, const std::string& sender,
                 std::int64_t stored_at);
  void push_front(const value& content, const std::string& caller);
  // The content is null if there is no such message.
  [[nodiscard]] kept_message first_of(std::uint64_t type) const;
  // Erases a message that `first_of` has returned.
  void take(const kept_message& first);
  void each(std::size_t count_max,
            const std::function<void(const std::string& key, const kept_message&)>& visit) const;
  void erase(const std::string& key);
  void clear();

private:
  raw_turn& turn_;
  std::string_view map_;
  std::uint32_t& count_;
  std::uint64_t& last_;
  // The last key taken in this turn, by type. A search from the start would pass all messages that were taken.
  std::map<std::uint64_t, std::string> taken_;
};

class run_history {
public:
  static constexpr std::size_t size_max = std::size_t{64} << 20;

  explicit run_history(raw_turn& turn);
  // Makes `record` the actor's new state.
  void save();

  [[nodiscard]] std::vector<history_entry> read() const;
  // Reads only the end of the history.
  [[nodiscard]] std::optional<step_spec> last_step_if_open() const;
  void append(const history_entry& entry);
  void clear();

  // Returns the input from before the first continuation. It is null if the run was cancelled before its start.
  [[nodiscard]] value_ptr first_input() const;
  [[nodiscard]] bool has_continued() const;
  void keep_first_input();
  void forget_first_input();

  [[nodiscard]] run_inbox& inbox_of(step_kind kind) noexcept {
    return kind == step_kind::update ? updates : signals;
  }
  // These keep the callers of the updates that the code has read. An empty text means that nobody waits.
  void keep_caller(std::uint32_t step, const std::string& caller);
  [[nodiscard]] std::string take_caller(std::uint32_t step);
  [[nodiscard]] std::vector<std::string> take_callers();

  // Compensations are a stack.
  void push_undo(const step_spec& spec);
  [[nodiscard]] std::optional<step_spec> pop_undo();
  void clear_undo();
  [[nodiscard]] bool has_undo_of(std::uint32_t step) const;

  // A function has a stored record once one of its attempts may have had an effect.
  void set_attempts(std::uint32_t step, const calls::record& attempts);

  run_record record;
  step_set unsent;   // The receiver of the first is missing or full, and the others wait behind it.
  step_set closing;  // These calls and children have ended for the code, but may still be running.
  step_set undoing;  // run_undos.hpp describes it.
  run_inbox signals, updates;

private:
  raw_turn& turn_;
};

// Returns what `set_attempts` has stored among a run's entries.
[[nodiscard]] calls::record attempts_of(const actor_entries& entries, std::uint32_t step);

// Returns ", after step 3 (call 'card')" or ", before its first step".
[[nodiscard]] std::string last_step_in_words(const run_history& history);

}  // namespace posthorn::workflows
