// Translates the headers of SUBSCRIBE into a queue, a binding and a consumer [stomp 9] [stomp 10] [stomp 12].
//
// Threads   pure functions.
#pragma once

#include "gateway/stomp/destination.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::stomp {

inline constexpr std::string_view subscription_queue_prefix = "stomp-subscription-";

enum class ack_mode : std::uint8_t { automatic, cumulative, individual };

struct subscriber {
  std::string_view client_id;
  std::string_view publisher;    // the value of `publisher_header` in the connection's own messages
  std::string_view unique_name;  // for a queue that ends with the subscription
};

struct subscription_plan {
  declare_queue queue;
  bool creates_queue = false;  // if it does not exist
  bool checks_queue = false;   // it is declared even if it exists, which must be equivalent
  std::optional<bind> binding;
  bool replaces_bindings = false;  // a durable subscription may come back with another topic or selector

  ack_mode ack = ack_mode::automatic;
  std::uint16_t prefetch = 0;
  std::string consumer_arguments;  // a field table, encoded without its length
  bool browses = false, is_exclusive = false, is_no_local = false;
};

// A temporary queue in `from` has its real name already.
[[nodiscard]] result<subscription_plan> plan_subscription(const header_list& headers, const destination& from,
                                                          const settings& config, const subscriber& who);

// The declaration of /queue/NAME, with the queue arguments among the headers.
[[nodiscard]] result<declare_queue> queue_declaration(const header_list& headers, std::string name);

// Whether SUBSCRIBE asks for a durable subscription, or UNSUBSCRIBE for its deletion.
[[nodiscard]] bool is_durable(const header_list& headers) noexcept;
// The name is stored, so it must stay the same in every release.
[[nodiscard]] result<std::string> durable_queue_name(const header_list& headers, std::string_view client_id);

// Returns a hash of 22 characters that are safe in names and selectors.
[[nodiscard]] std::string digest_of(std::string_view text);

}  // namespace posthorn::stomp
