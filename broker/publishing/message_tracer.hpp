// Traces selected messages through the node. It marks the envelope of each message that matches the watch,
// and code that handles a marked envelope reports a trace event. A node has one trace at a time, in memory
// only.
//
// Cost      While no trace runs, each call below tests one flag or the mark, and returns. While one runs, a
//           message that does not match is only compared with the watch, and never touches the trace buffer.
// Threads   any. A mutex guards the buffer; no code blocks while holding it.
#pragma once

#include "broker/messages.hpp"
#include "mailbox/routing/trace_buffer.hpp"

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace posthorn {

class message_tracer {
public:
  explicit message_tracer(caf::actor_system& system);
  ~message_tracer();
  message_tracer(const message_tracer&) = delete;
  message_tracer& operator=(const message_tracer&) = delete;

  // Replaces the last trace. Returns `overloaded` if that trace is still watching. `date` is in milliseconds
  // since 1970.
  result<void> start(const trace_watch& watch, std::int64_t date);
  // Stops recording. The trace can be read until the next one starts.
  void stop();
  [[nodiscard]] trace_report report(wanted_stations which);

  // When a message enters the node, the caller checks `is_watching`, and then calls `on_published` before any
  // queue has the message.
  [[nodiscard]] bool is_watching() const noexcept { return is_watching_.load(std::memory_order_relaxed); }
  void on_published(std::string_view vhost, const envelope& message, std::span<const queue_ptr> to,
                    std::string_view by, bool is_reply = false);
  void on_published(std::string_view vhost, const envelope& message,
                    std::span<const std::shared_ptr<queue_port>> to, std::string_view by);

  // The batch is durable, and the messages that it has for other mailboxes are about to go there.
  void on_written(const write_batch& batch, bool with_appends) {
    if (is_on()) [[unlikely]]
      note_written(batch, with_appends);
  }
  // The store does not keep marks, so messages that were read from it are marked again.
  void on_loaded(mailbox_id from, std::span<const loaded_message> messages) {
    if (is_on()) [[unlikely]]
      mark_again(from, messages);
  }
  void on_delivered(const delivery& what, std::string_view queue, std::string_view to, bool awaits_answer) {
    if (what.message->trace_mark() != 0) [[unlikely]]
      note_delivered(what, queue, to, awaits_answer);
  }
  void on_answers(const answer_held& answers) {
    if (awaits_answers_.load(std::memory_order_relaxed)) [[unlikely]]
      note_answers(answers);
  }
  // The dead-lettered copy is traced as the same message.
  void on_dead_letter(std::string_view queue, const dead_letter& dead, const envelope& copy) {
    if (dead.message->trace_mark() != 0) [[unlikely]]
      note_death(queue, dead, copy);
  }

  // The caller of these two has already checked that the envelope is marked.
  void note(const envelope& message, station_kind kind, std::string_view where, std::string_view detail = {});
  // The turn of `cause` has sent these, and each is followed as a message of its own.
  void note_sent(const envelope& cause, std::string_view actor, const outgoing& sent);

private:
  struct running;

  [[nodiscard]] bool is_on() const noexcept { return is_on_.load(std::memory_order_relaxed); }
  void note_written(const write_batch& batch, bool with_appends);
  void note_arrival(const queue_port& at, const envelope& message, sequence stored_at, bool is_routed);
  void mark_again(mailbox_id from, std::span<const loaded_message> messages);
  void note_delivered(const delivery& what, std::string_view queue, std::string_view to, bool awaits_answer);
  void note_answers(const answer_held& answers);
  void note_death(std::string_view queue, const dead_letter& dead, const envelope& copy);
  // Returns true if the message matches, and is traced from now on.
  bool admit(std::string_view vhost, const envelope& message, std::span<const std::string_view> to,
             std::string_view by);
  void note_routes(const envelope& message, std::span<const std::string_view> to);
  // Ends the trace if its time is over.
  [[nodiscard]] bool has_time_left();

  // The callers of these hold the mutex.
  trace_number enter(const envelope& message, trace_number cause, std::string_view by);
  [[nodiscard]] trace_number number_of(const envelope& message) const;
  void end();

  std::atomic<bool> is_on_{false}, is_watching_{false}, awaits_answers_{false};
  const std::unique_ptr<running> now_;
};

}  // namespace posthorn
