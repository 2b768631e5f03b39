// A turn in the node: it routes messages, reads the store, and adds its effects to the actor's next batch.
//
// Threads   the handler's.
// Errors    `turn_error`.
#pragma once

#include "durable/turns/turn.hpp"
#include "durable/turns/writes_after_forget.hpp"

#include <map>

namespace posthorn {

// This header names the actor that has sent a change, or a message without `reply_to` to a run.
inline constexpr std::string_view sending_actor_header = "x-actor";

// The reason of a turn that has failed on a full stash, or on the limit of open asks, contains one of these texts.
inline constexpr std::string_view full_stash_text = "' has stashed ";
inline constexpr std::string_view full_asks_text = " replies: wait until some have arrived";

// Returns true if the message tells an actor that the time of its `ask` is over.
[[nodiscard]] bool is_ask_timeout(const envelope& message);

class recent_replies;

class node_turn final : public raw_turn {
public:
  explicit node_turn(const parts& p) : raw_turn{{p.kind, p.name, p.message, p.state, p.exists}}, p_{p} {
    context_ = &p_;
  }

  [[nodiscard]] std::int64_t now() const noexcept override;
  [[nodiscard]] std::string idempotency_key() const override;
  void send_or_reply(std::string_view to, const capnp::StructSchema& schema, const typed_message& m,
                     std::string_view correlation) override;
  void post_raw(std::string_view to, const typed_message& m, const extras& with,
                bool must_exist = true) override;
  void start_raw(std::string_view activity, const typed_message& m, std::string_view correlation,
                 const call_options& options) override;
  void publish_raw(std::string_view exchange, std::string_view key, const typed_message& m) override;

  [[nodiscard]] bool wants_reply() const override;
  [[nodiscard]] const reply_address& later_caller() override;
  const reply_address& defer(bool is_by_send = false) override;
  using raw_turn::reply_raw;
  void reply_raw(const reply_address& caller, const typed_message& m, reply_way way) override;

  [[nodiscard]] std::optional<std::vector<std::byte>> map_get(std::string_view map,
                                                              std::string_view key) const override;
  [[nodiscard]] std::vector<map_entry> map_page(std::string_view map, std::string_view after,
                                                std::size_t count_max) const override;
  void map_put(std::string_view map, std::string_view key, const typed_message& value) override;
  void map_erase(std::string_view map, std::string_view key) override;
  void map_clear(std::string_view map) override;

  void remind_step_at(std::string_view reminder, std::int64_t date, std::string_view correlation) override;
  void remind_step(std::string_view reminder, std::chrono::milliseconds after,
                   std::string_view correlation) override;
  void post_step(std::string_view correlation) override;
  void publish_change_raw(const typed_message& state, const field_table& headers) override;

  // A deferred reply to a request with a key is a message to the actor that has the key's record. If that record is
  // among `own`, the reply goes to its caller instead, which saves a turn and a commit.
  void reply_directly(const recent_replies& own) noexcept { own_records_ = &own; }
  // Returns these replies with their keys. The actor has to record them with the turn.
  [[nodiscard]] const std::map<std::string, envelope_ptr, std::less<>>& deferred_replies() const noexcept {
    return deferred_replies_;
  }
  // The evaluation of a watch sends only its last reply, and only with this call.
  void send_watch_reply(std::int64_t run_started_at, bool has_ended);
  // See `writes_after_forget::check`.
  void check_writes_after_forget() { after_forget_.check(p_.kind, *this); }

private:
  // Returns false if the reply has to go through the actor's mailbox.
  bool reply_to_recorded(const reply_address& own, const typed_message& m);
  void send_reply(envelope_ptr message, std::string_view to);
  void set_reminder(std::string_view name, const reminder_time& when, const typed_message& m) override;
  void erase_reminder(std::string_view name) override;
  void set_timer(std::string_view name, std::chrono::milliseconds delay, bool repeats,
                 const typed_message& m) override;
  void erase_timer(std::string_view name) override;
  [[nodiscard]] std::string ask_prefix() const override;
  void send_question(const std::string& id, std::string_view to, const typed_message& question,
                     std::chrono::milliseconds within, const typed_message* late) override;
  void append_output(std::string_view output, std::string_view json) override;
  void on_stash() override;
  void on_forget() override;

  [[nodiscard]] envelope_ptr make(std::string_view exchange, std::string_view key, const typed_message& m,
                                  const extras& with, bool is_stamped = false) const;
  // Stamps the message if its address shows that it needs that, so that `send_to` does not have to copy it.
  [[nodiscard]] envelope_ptr make_for(std::string_view to, const typed_message& m, const extras& with) const;
  // Returns false if the message would be stored, and has no receiver.
  bool deliver(envelope_ptr message, bool must_exist, std::string_view to);
  // A message for a missing queue goes to the kept messages. The turn fails if they have no room for it.
  void deliver_or_keep(const envelope_ptr& message);
  void write_reminder(std::string_view reminder, std::int64_t due, envelope_ptr message,
                      std::chrono::milliseconds period);

  parts p_;
  const recent_replies* own_records_ = nullptr;
  envelope_ptr watch_reply_;
  writes_after_forget after_forget_;
  std::map<std::string, envelope_ptr, std::less<>> deferred_replies_;
};

}  // namespace posthorn
