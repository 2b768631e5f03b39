// The open calls of a C++ client. Each is repeated until it has a reply, or its time is over.
//
//   unsent --send--> sent --reply--> ended
//   sent --lost connection, or `unavailable`--> unsent
//   sent --`overloaded`, if it is a watch or a read--> unsent
//
// A call that has timed out counts against the limits while it is `sent`, because a buffer may still contain it.
//
// Threads   a plain value. Its owner passes in the time, and runs the completions.
// Errors    `unreachable` if a call may have had its effect: see posthorn/client.hpp.
#pragma once

#include "base/result.hpp"
#include "client/call_keys.hpp"
#include "client/client_settings.hpp"

#include <map>

namespace posthorn::workers {

struct client_call {
  // It gets the `reply` item, unless that reports a failure.
  using completion = std::function<void(result<item>)>;
  enum class repetition : std::uint8_t { needs_key, is_harmless };

  item message{};  // without the fields that `client_calls` manages
  repetition repeating = repetition::needs_key;
  std::optional<time_span> within{}, deadline{};
  completion done{};
};

class client_calls {
public:
  using clock = std::chrono::steady_clock;
  struct ended_call {
    client_call::completion done;
    result<item> outcome;
  };

  client_calls(const client_settings& settings, std::string key_prefix);

  // Returns the id of the call, or 0 if it has failed at once.
  std::int64_t add(client_call next, clock::time_point now);
  // Ends a watch or a read without its completion. It is not an error if the call has ended.
  void cancel(std::int64_t id);
  // Says whether the next connection has logged in with a call token, which limits the size of a message.
  void set_call_token(bool has_one) noexcept { has_call_token_ = has_one; }
  // `output` sends an item over the new connection. If the user has changed, only watches and reads go on.
  void on_welcome(const fields& welcome, std::function<void(const item&)> output, clock::time_point now);
  // Throws `invalid_item`, and then leaves the call open.
  void on_item(item received, clock::time_point now);
  void on_lost(std::string why);
  // Ends all open calls. Later ones fail with `why`.
  void close(const error& why);
  // Ends the calls whose time is over, and repeats those that the node could not make.
  void sweep(clock::time_point now);

  [[nodiscard]] clock::time_point next_sweep() const noexcept { return sweep_at_; }
  [[nodiscard]] std::vector<ended_call> take_ended() { return std::exchange(ended_, {}); }
  [[nodiscard]] std::string new_key() { return keys_.next_name(); }
  [[nodiscard]] const std::optional<error>& why_closed() const noexcept { return closed_by_; }
  // The reason why calls wait, or an empty string.
  [[nodiscard]] const std::string& outage() const noexcept { return outage_; }
  // The same for one call.
  [[nodiscard]] std::string why_waiting(std::int64_t id) const;

private:
  struct open_call {
    client_call asked;  // Its completion is null after the timeout.
    clock::time_point added_at;
    std::size_t size = 0;
    bool is_sent = false, was_repeated = false;
    std::string last_failure{};
    // An overloaded watch or read is repeated at this time, after this pause.
    clock::time_point repeat_at{};
    std::chrono::milliseconds pause{0};
    unsigned refusal_count = 0;

    [[nodiscard]] clock::time_point ends_at() const { return added_at + asked.within->value(); }
  };
  using call_map = std::map<std::int64_t, open_call>;

  [[nodiscard]] result<void> admit(const client_call& next, std::size_t size) const;
  void send(call_map::iterator call, clock::time_point now);
  void on_reply(call_map::iterator call, item reply, clock::time_point now);
  void on_account(std::string_view account);
  void mark_unsent(open_call& call);
  void complete(client_call& call, result<item> outcome);
  void finish(call_map::iterator call, result<item> outcome);

  const time_span within_;
  const std::size_t count_max_, size_max_;
  const bool is_from_worker_;
  call_keys keys_;
  call_map open_;  // by id, which is also their order
  std::size_t size_ = 0;
  std::int64_t last_id_ = 0;
  std::vector<ended_call> ended_;
  clock::time_point sweep_at_ = clock::time_point::max();
  std::function<void(const item&)> output_;  // null without a connection
  bool has_call_token_ = false;
  std::string account_;  // of the last `welcome` that had one
  std::string outage_ = "no node has answered yet";
  std::optional<error> closed_by_;
};

}  // namespace posthorn::workers
