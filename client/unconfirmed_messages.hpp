// What a light client has sent or is to send, until it is confirmed, answered, refused or overdue. It outlasts connections, and speaks
// on one channel of each.
//
//   unsent --write--> sent --basic.ack--> ended; a question: by its answer
//      ^               |--basic.nack--> resting --a pause--> unsent
//      '---------------'--the channel or the connection is lost
//
// A broker that closes the channel does not say for which message. So those that were under way are sent one at a time, and the one
// that closes it alone is refused.
//
// With `resend_policy::never`, a basic.nack or a lost connection ends the message instead.
//
// Threads   a plain value without I/O; the time is given.
#pragma once

#include "base/result.hpp"
#include "gateway/amqp091/frame.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

// A message as the program gives it. Its names have been checked.
struct light_publish {
  std::string exchange, key, type, content_type;
  std::vector<std::byte> body;
  bool is_question = false;
  std::chrono::milliseconds within{};
};

enum class resend_policy : std::uint8_t {
  until_deadline,  // each message carries headers by which a node drops its copies
  never,           // the only limit is `count_max`, and it counts the messages that are not written yet
};

class unconfirmed_messages {
public:
  using time_point = std::chrono::steady_clock::time_point;
  // It is called once for each message: with the answer of a question, with null for another that is confirmed.
  using teller = std::function<void(result<envelope_ptr>)>;

  static constexpr std::uint16_t channel = 1;
  // A message that was refused by basic.nack is sent again after so long.
  static constexpr std::chrono::milliseconds rest{250};
  // The numbers of so many actors are kept; then all begin anew, under other names.
  static constexpr std::size_t actors_max = 65'536;

  // No other client, and no other run of this one, has the same `name`.
  unconfirmed_messages(std::string name, std::size_t count_max, std::size_t size_max,
                       resend_policy policy = resend_policy::until_deadline)
      : name_{std::move(name)},
        count_max_{count_max},
        size_max_{size_max},
        resends_{policy != resend_policy::never} {}

  void add(light_publish message, teller tell, time_point now);
  // Appends the frames of what is due, in the order of `add`, until `out` has `size_enough`.
  void write(amqp091::buffer& out, std::size_t size_enough, std::uint32_t frame_max, time_point now);
  // `trouble` says what is known to be in the way, or is empty.
  void end_overdue(time_point now, const std::optional<error>& trouble);
  void end_all(const error& why);

  // A connection begins with the channel open.
  void on_connected();
  // `why` is for the messages that are not sent again.
  void on_connection_lost(const error& why = {errc::unreachable, "the connection was lost"});
  void on_channel_closed(const error& why);
  void on_settled(std::uint64_t tag, bool is_multiple, bool is_taken, time_point now);
  void on_returned(const envelope& message);
  void on_answer(const envelope_ptr& message);

  [[nodiscard]] time_point next_deadline() const;
  // For so long this node has refused messages and confirmed none.
  [[nodiscard]] std::chrono::steady_clock::duration refusing_for() const {
    return last_refusal_ - first_refusal_;
  }

private:
  using message_id = std::uint64_t;
  enum class channel_phase : std::uint8_t { closed, open, confirming, takes_answers };
  struct entry {
    light_publish message;
    std::string properties;
    teller tell;
    time_point deadline;
    bool was_sent = false, was_refused = false;
  };
  struct counted_actor {
    std::uint64_t ordinal = 0;
    std::int64_t last_number = 0;
  };

  [[nodiscard]] std::string properties_of(const light_publish& message, message_id id);
  void prepare_channel(bool for_question, amqp091::buffer& out);
  [[nodiscard]] message_id id_in(std::optional<std::string_view> text) const;
  void end(message_id id, result<envelope_ptr> how);

  const std::string name_;
  const std::size_t count_max_, size_max_;
  const bool resends_;
  std::map<message_id, entry> all_;
  std::set<std::pair<time_point, message_id>> deadlines_;
  std::size_t size_ = 0;
  message_id last_id_ = 0;
  std::unordered_map<std::string, counted_actor> actors_;
  std::uint64_t last_ordinal_ = 0;
  std::set<message_id> unsent_, resting_;
  time_point rest_ends_{};
  message_id last_suspect_ = 0;  // this one and those before it travel alone

  // These end with the channel.
  channel_phase phase_ = channel_phase::closed;
  std::map<std::uint64_t, message_id> sent_;  // by delivery tag; also those that have ended meanwhile
  std::uint64_t last_tag_ = 0;
  time_point first_refusal_{}, last_refusal_{};
};

}  // namespace posthorn
