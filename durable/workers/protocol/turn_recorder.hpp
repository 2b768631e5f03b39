// A turn without a node. It records what a C++ handler does as a `result` item, which `play_turn` applies.
//
// Threads   the handler's.
// Errors    `turn_error` for a bad argument. An error that only the node can find, such as a missing receiver or a full
//           stash, fails the turn when it is played, so the handler cannot catch it.
#pragma once

#include "durable/turns/turn.hpp"
#include "durable/turns/writes_after_forget.hpp"
#include "durable/workers/protocol/item.hpp"

#include <map>

namespace posthorn::workers {

// The `read` items of a turn. They do not see its own writes.
class turn_reads {
public:
  virtual ~turn_reads() = default;
  [[nodiscard]] virtual std::string key() = 0;
  [[nodiscard]] virtual std::optional<std::vector<std::byte>> get(std::string_view map,
                                                                  std::string_view key) = 0;
  // Returns fewer entries than `count` only at the end of the map.
  [[nodiscard]] virtual std::vector<raw_turn::map_entry> page(std::string_view map, std::string_view after,
                                                              std::size_t count) = 0;
};

class turn_recorder final : public raw_turn {
public:
  struct input {
    facts turn;
    std::int64_t now = 0;
    reply_address caller{};    // for a later reply; its `to` is empty if no caller waits
    std::string ask_prefix{};  // unique to this turn
  };
  turn_recorder(input given, turn_reads& reads);

  // Call this once, after the handler has returned. The item lacks "grant" and "at".
  [[nodiscard]] item finish();
  // See `writes_after_forget::check`.
  void check_writes_after_forget() { after_forget_.check(given_.turn.kind, *this); }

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

private:
  struct map_writes {
    bool is_cleared = false;
    std::map<std::string, std::optional<std::vector<std::byte>>, std::less<>> values{};  // nullopt: erased
  };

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

  void add(boost::json::object effect) { effects_.emplace_back(std::move(effect)); }
  [[nodiscard]] boost::json::value text(std::string_view bytes);
  [[nodiscard]] boost::json::object with_message(boost::json::object effect, const typed_message& m);

  input given_;
  turn_reads& reads_;
  item result_;
  boost::json::array effects_;
  writes_after_forget after_forget_;
  std::map<std::string, map_writes, std::less<>> maps_;
};

}  // namespace posthorn::workers
