// The outgoing messages of a cluster client, kept until each is confirmed, replied to, rejected or timed out.
// They outlive connections, and use one channel of each.
//
//   unsent --write--> sent --basic.ack--> ended (a request ends with its reply)
//      ^               |--basic.nack--> resting --a pause--> unsent
//      '---------------'--the channel or the connection is lost
//
// A broker that closes the channel does not say which message caused it. The messages that were in flight are
// therefore resent one at a time, and the one that closes the channel by itself fails.
//
// Threads   a plain value without I/O; the caller passes in the time.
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

// A message as the program passes it in. Its names have been validated.
struct light_publish {
  std::string exchange, key, type, content_type;
  std::vector<std::byte> body;
  bool is_question = false;
  std::chrono::milliseconds within{};
};

class unconfirmed_messages {
public:
  using time_point = std::chrono::steady_clock::time_point;
  // Called once for each message: with the reply to a request, or with null when any other message is
  // confirmed.
  using teller = std::function<void(result<envelope_ptr>)>;

  static constexpr std::uint16_t channel = 1;
  // The delay before a message is resent after a basic.nack.
  static constexpr std::chrono::milliseconds rest{250};
  // Message numbers are kept for up to this many actors. Then all numbering restarts, under new sender names.
  static constexpr std::size_t actors_max = 65'536;

  // `name` must be unique among all clients and all runs of this client.
  unconfirmed_messages(std::string name, std::size_t count_max, std::size_t size_max)
      : name_{std::move(name)}, count_max_{count_max}, size_max_{size_max} {}

  void add(light_publish message, teller tell, time_point now);
  // Appends the frames of the messages that are due, in the order of `add`, until `out` contains
  // `size_enough` bytes.
  void write(amqp091::buffer& out, std::size_t size_enough, std::uint32_t frame_max, time_point now);
  // Asks the node why the messages with the earliest deadlines wait, and about the queues in `names`.
  void write_probes(amqp091::buffer& out, std::set<std::string> names, time_point now);
  void on_wait_reason(std::string_view receiver, std::string_view reason);
  // Fails the messages whose deadline has passed. `trouble` is the cause, if one is known.
  void end_overdue(time_point now, const std::optional<error>& trouble);
  void end_all(const error& why);

  // A connection begins with the channel open.
  void on_connected();
  void on_connection_lost();
  void on_channel_closed(const error& why);
  void on_settled(std::uint64_t tag, bool is_multiple, bool is_taken, time_point now);
  void on_returned(const envelope& message);
  void on_answer(const envelope_ptr& message);

  [[nodiscard]] time_point next_deadline() const;
  // How long this node has been nacking messages without confirming any.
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
    time_point probe_at{};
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
  std::map<message_id, entry> all_;
  std::set<std::pair<time_point, message_id>> deadlines_;
  std::size_t size_ = 0;
  message_id last_id_ = 0;
  std::unordered_map<std::string, counted_actor> actors_;
  std::uint64_t last_ordinal_ = 0;
  std::set<message_id> unsent_, resting_;
  time_point rest_ends_{};
  std::map<std::string, std::string> wait_reasons_;  // by the name of the receiver
  message_id last_suspect_ = 0;                      // messages up to this id are sent one at a time

  // The following fields are reset when the channel closes.
  channel_phase phase_ = channel_phase::closed;
  std::map<std::uint64_t, message_id> sent_;  // by delivery tag; also those that have ended meanwhile
  std::uint64_t last_tag_ = 0;
  time_point first_refusal_{}, last_refusal_{};
};

}  // namespace posthorn
