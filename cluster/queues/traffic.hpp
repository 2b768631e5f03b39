// The messages between the clients of one node and the mailboxes of another, as plain values and as frames
// (traffic.capnp). Actor handles and shared limits are not sent: numeric keys represent them.
#pragma once

#include "broker/messages.hpp"
#include "cluster/links/frame.hpp"
#include "cluster/queues/holder_set.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace posthorn::cluster {

// The clients' node assigns both keys; 0 means none.
using client_key = strong_id<struct client_key_tag>;
using limit_key = strong_id<struct limit_key_tag>;

// The id distinguishes a queue from an earlier one with the same name.
struct mailbox_address {
  mailbox_id id{};
  std::string vhost, name;
};

using call_message =
    std::variant<publish_batch, arrived, answer_held, consume, cancel_consumer, fetch_message,
                 release_holders, purge_queue, await_erased, inspect_queue, delete_queue, share_limit>;
// Returns the id of the holder that a consume or fetch request registers at its mailbox, or nullopt for other
// requests.
[[nodiscard]] inline std::optional<consumer_id> holder_made_by(const call_message& request) noexcept {
  if (const auto* wish = std::get_if<consume>(&request)) return wish->consumer.id;
  if (const auto* fetch = std::get_if<fetch_message>(&request)) return fetch->holder;
  return std::nullopt;
}

struct queue_call {
  mailbox_address to;
  call_message what;
  client_key client{};
  limit_key limit{};
  std::uint32_t limit_most = 0;
  std::string departed_who{}, departed_why{};  // empty: no consumer leaves with this call
};
struct client_gone {
  client_key client{};
};
struct limit_answered {
  limit_key limit{};
  std::uint64_t count = 0;
};
using news_message = std::variant<deliver, settled, consumer_cancelled, reply>;
struct client_news {
  client_key client{};
  news_message what;
  std::uint64_t rank = 0;  // a leader counts its replies, so that its successor knows the order of consumers
};
struct direct_reply {
  std::string address;
  envelope_ptr message;
};
// A batch of the oldest messages of an outbox.
struct parcel {
  struct letter {
    sequence at{};
    std::string actor;  // empty: it is for the parcel's address
    envelope_ptr message;
    envelope_ptr encrypted{};  // Only the receiver sets this; it is never sent.
  };
  mailbox_address to;
  std::uint64_t after = 0;  // the outbox has erased the messages of the receipt with this number
  std::vector<letter> letters;
  mailbox_id outbox{};  // 0 if the outbox has the same id as `to`

  [[nodiscard]] mailbox_id sender() const noexcept { return outbox == mailbox_id{} ? to.id : outbox; }
};

using traffic_item =
    std::variant<queue_call, client_gone, limit_answered, client_news, direct_reply, parcel, receipt>;

// One node's report to a leader about one mailbox: see broker/queues/clients/claims.hpp.
struct mailbox_claims {
  struct holder {
    queue_call as;  // holds a `consume`, and no address
    bool consumes = true;
    std::uint64_t rank = 0;
    std::vector<sequence_range> held{};
  };
  mailbox_address to;
  std::vector<holder> holders{};
  std::vector<held_answer> answers{};
};

// A leader sends the first three, and the clients' node the others. A probe asks for a `news` frame, even an
// empty one.
enum class lead_step : std::uint8_t { invite, news, end, claim, calls, probe };

// Traffic for replicated mailboxes belongs to one attachment of a node to a leader (ADR 18).
struct lead_part {
  group_id group{};  // 0: the mailboxes are not replicated
  std::uint64_t epoch = 0, attachment = 0;
  lead_step step = lead_step::invite;
  // From the clients' node: the time on its clock. From the leader: the time, on that same clock, until which
  // deliveries may be sent to clients, or 0.
  std::int64_t time = 0;
  std::optional<holder_set> holder_nodes{};
  std::vector<mailbox_claims> claimed{};  // they take effect before the items
};

struct traffic {
  std::uint64_t schema_index = 0;
  std::vector<traffic_item> items;
  lead_part lead{};
  std::string stamp{};
};

// An envelope that several items share is included in the frame only once.
[[nodiscard]] frame frame_of(const traffic& what);
// Returns `corrupted` if the frame is not valid traffic.
[[nodiscard]] result<traffic> traffic_in(const frame& from);

}  // namespace posthorn::cluster
