// The composite types of AMQP 1.0's transport, SASL and transactions, for servers and clients. Fields have the
// names, order and defaults of the specification.
//
// Ownership   strings and values are views: into the frame that was decoded, or into the caller's strings.
// Threads     plain values.
#pragma once

#include "gateway/amqp10/frame.hpp"
#include "mailbox/message/amqp10_writer.hpp"

#include <variant>
#include <vector>

namespace posthorn::amqp10 {

namespace condition {
inline constexpr std::string_view internal_error = "amqp:internal-error";
inline constexpr std::string_view not_found = "amqp:not-found";
inline constexpr std::string_view unauthorized_access = "amqp:unauthorized-access";
inline constexpr std::string_view decode_error = "amqp:decode-error";
inline constexpr std::string_view resource_limit_exceeded = "amqp:resource-limit-exceeded";
inline constexpr std::string_view not_allowed = "amqp:not-allowed";
inline constexpr std::string_view invalid_field = "amqp:invalid-field";
inline constexpr std::string_view not_implemented = "amqp:not-implemented";
inline constexpr std::string_view resource_locked = "amqp:resource-locked";
inline constexpr std::string_view precondition_failed = "amqp:precondition-failed";
inline constexpr std::string_view resource_deleted = "amqp:resource-deleted";
inline constexpr std::string_view illegal_state = "amqp:illegal-state";
inline constexpr std::string_view frame_size_too_small = "amqp:frame-size-too-small";
inline constexpr std::string_view framing_error = "amqp:connection:framing-error";
inline constexpr std::string_view window_violation = "amqp:session:window-violation";
inline constexpr std::string_view errant_link = "amqp:session:errant-link";
inline constexpr std::string_view handle_in_use = "amqp:session:handle-in-use";
inline constexpr std::string_view unattached_handle = "amqp:session:unattached-handle";
inline constexpr std::string_view detach_forced = "amqp:link:detach-forced";
inline constexpr std::string_view transfer_limit_exceeded = "amqp:link:transfer-limit-exceeded";
inline constexpr std::string_view message_size_exceeded = "amqp:link:message-size-exceeded";
inline constexpr std::string_view stolen = "amqp:link:stolen";
inline constexpr std::string_view connection_forced = "amqp:connection:forced";
inline constexpr std::string_view transaction_unknown_id = "amqp:transaction:unknown-id";
inline constexpr std::string_view transaction_rollback = "amqp:transaction:rollback";
}  // namespace condition

using symbol_list = std::vector<std::string_view>;
inline constexpr std::size_t symbol_count_max = 256;
[[nodiscard]] bool has_symbol(const symbol_list& symbols, std::string_view wanted) noexcept;

enum class link_role : std::uint8_t { sender = 0, receiver = 1 };
enum class sender_settle_mode : std::uint8_t { unsettled = 0, settled = 1, mixed = 2 };
enum class receiver_settle_mode : std::uint8_t { first = 0, second = 1 };
enum class sasl_code : std::uint8_t { ok = 0, auth = 1, sys = 2, sys_perm = 3, sys_temp = 4 };

struct error_info {
  std::string_view condition{};
  std::string_view description{};
  value info{};
};

enum class state_kind : std::uint8_t { none, received, accepted, rejected, released, modified, declared };

// Every delivery state. With `txn_id`, any kind but `declared` is the outcome inside a transactional-state.
struct delivery_state {
  state_kind kind = state_kind::none;
  std::optional<std::string_view> txn_id{};
  // rejected
  std::optional<error_info> error{};
  // modified
  bool delivery_failed = false;
  bool undeliverable_here = false;
  value message_annotations{};
  // received
  std::uint32_t section_number = 0;
  std::uint64_t section_offset = 0;
};

struct source_terminus {
  std::optional<std::string_view> address{};
  std::uint32_t durable = 0;
  std::string_view expiry_policy = "session-end";
  std::uint32_t timeout = 0;
  bool dynamic = false;
  value dynamic_node_properties{};
  std::string_view distribution_mode{};
  value filter{};
  delivery_state default_outcome{};
  symbol_list outcomes{};
  symbol_list capabilities{};
};

struct target_terminus {
  std::optional<std::string_view> address{};
  std::uint32_t durable = 0;
  std::string_view expiry_policy = "session-end";
  std::uint32_t timeout = 0;
  bool dynamic = false;
  value dynamic_node_properties{};
  symbol_list capabilities{};
  bool is_coordinator = false;  // a transaction coordinator, which has only `capabilities`
};

struct open_frame {
  std::string_view container_id{};
  std::string_view hostname{};
  std::uint32_t max_frame_size = 4294967295;
  std::uint16_t channel_max = 65535;
  std::uint32_t idle_time_out = 0;  // milliseconds
  symbol_list outgoing_locales{};
  symbol_list incoming_locales{};
  symbol_list offered_capabilities{};
  symbol_list desired_capabilities{};
  value properties{};
};

struct begin_frame {
  std::optional<std::uint16_t> remote_channel{};
  std::uint32_t next_outgoing_id = 0;
  std::uint32_t incoming_window = 0;
  std::uint32_t outgoing_window = 0;
  std::uint32_t handle_max = 4294967295;
  symbol_list offered_capabilities{};
  symbol_list desired_capabilities{};
  value properties{};
};

struct attach_frame {
  std::string_view name{};
  std::uint32_t handle = 0;
  link_role role = link_role::sender;
  sender_settle_mode snd_settle_mode = sender_settle_mode::mixed;
  receiver_settle_mode rcv_settle_mode = receiver_settle_mode::first;
  std::optional<source_terminus> source{};
  std::optional<target_terminus> target{};
  value unsettled{};
  bool incomplete_unsettled = false;
  std::optional<std::uint32_t> initial_delivery_count{};
  std::uint64_t max_message_size = 0;
  symbol_list offered_capabilities{};
  symbol_list desired_capabilities{};
  value properties{};
};

struct flow_frame {
  std::optional<std::uint32_t> next_incoming_id{};
  std::uint32_t incoming_window = 0;
  std::uint32_t next_outgoing_id = 0;
  std::uint32_t outgoing_window = 0;
  std::optional<std::uint32_t> handle{};
  std::optional<std::uint32_t> delivery_count{};
  std::optional<std::uint32_t> link_credit{};
  std::optional<std::uint32_t> available{};
  bool drain = false;
  bool echo = false;
  value properties{};
};

struct transfer_frame {
  std::uint32_t handle = 0;
  std::optional<std::uint32_t> delivery_id{};
  std::optional<std::string_view> delivery_tag{};
  std::optional<std::uint32_t> message_format{};
  std::optional<bool> settled{};
  bool more = false;
  std::optional<receiver_settle_mode> rcv_settle_mode{};
  delivery_state state{};
  bool resume = false;
  bool aborted = false;
  bool batchable = false;
  std::string_view payload{};  // the rest of the frame
};

struct disposition_frame {
  link_role role = link_role::sender;
  std::uint32_t first = 0;
  std::optional<std::uint32_t> last{};
  bool settled = false;
  delivery_state state{};
  bool batchable = false;
};

struct detach_frame {
  std::uint32_t handle = 0;
  bool closed = false;
  std::optional<error_info> error{};
};

struct end_frame {
  std::optional<error_info> error{};
};

struct close_frame {
  std::optional<error_info> error{};
};

struct sasl_mechanisms {
  symbol_list sasl_server_mechanisms{};
};

struct sasl_init {
  std::string_view mechanism{};
  std::optional<std::string_view> initial_response{};
  std::string_view hostname{};
};

struct sasl_challenge {
  std::string_view challenge{};
};

struct sasl_response {
  std::string_view response{};
};

struct sasl_outcome {
  sasl_code code = sasl_code::ok;
  std::optional<std::string_view> additional_data{};
};

struct txn_declare {
  value global_id{};
};

struct txn_discharge {
  std::string_view txn_id{};
  bool fail = false;
};

using performative = std::variant<open_frame, begin_frame, attach_frame, flow_frame, transfer_frame,
                                  disposition_frame, detach_frame, end_frame, close_frame>;
using sasl_performative =
    std::variant<sasl_mechanisms, sasl_init, sasl_challenge, sasl_response, sasl_outcome>;
using txn_request = std::variant<txn_declare, txn_discharge>;

// These decode the body of a frame. An error names the field, and is an amqp:decode-error.
[[nodiscard]] result<performative> decode_performative(std::string_view body);
[[nodiscard]] result<sasl_performative> decode_sasl(std::string_view body);
// Decodes the amqp-value of a message to the coordinator.
[[nodiscard]] result<txn_request> decode_txn_request(const value& body);

// Appends a whole frame. `Body` is an alternative of `performative` or of `sasl_performative`.
template <class Body>
void append_frame(std::string& out, std::uint16_t channel, const Body& body);

// The unsent bytes of a message, in pieces, so that the body is copied only into the frames.
struct payload_parts {
  std::string_view head{}, body{}, tail{};

  [[nodiscard]] std::size_t size() const noexcept { return head.size() + body.size() + tail.size(); }
  [[nodiscard]] bool empty() const noexcept { return size() == 0; }
};

// Appends one transfer frame with as much of `rest` as fits, and removes that from `rest`. The frame has `more`
// if bytes remain. `transfer.payload` is ignored.
void append_transfer(std::string& out, std::uint16_t channel, const transfer_frame& transfer,
                     payload_parts& rest, std::size_t frame_size_max);

}  // namespace posthorn::amqp10
