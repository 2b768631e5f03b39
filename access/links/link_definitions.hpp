// The shovels and federation upstreams of a virtual host, parsed from its parameters (docs/broker/links.md).
//
// Threads   plain values.
#pragma once

#include "access/links/link_uri.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <vector>

namespace posthorn {

struct vhost_entry;

inline constexpr std::string_view shovel_component = "shovel", upstream_component = "federation-upstream",
                                  upstream_set_component = "federation-upstream-set";

enum class link_ack_mode : std::uint8_t { on_confirm, on_publish, no_ack };

// The options that shovels and upstreams share.
struct link_options {
  std::string name{};
  // Local ends have this user's permissions. It is empty if the node's operator set the parameter without a
  // login; they then have all permissions.
  std::string owner{};
  std::uint64_t instance = 0;   // Random and not 0. It stays the same until the parameter is deleted.
  std::int64_t created_at = 0;  // milliseconds since 1970
  link_ack_mode ack_mode = link_ack_mode::on_confirm;
  std::uint16_t prefetch = 1000;            // at least 1
  std::chrono::seconds reconnect_delay{5};  // 0: the link stays down after a failure
  std::string consumer_tag{};
  // `keep-routing`: messages for a local queue keep their exchange and routing key.
  bool keeps_routing = false;

  friend bool operator==(const link_options&, const link_options&) = default;
};

// A source has a queue or an exchange. A destination may have neither, and then messages keep their own.
struct shovel_end {
  std::vector<link_uri> uris{};  // At least one. With the protocol `local`, they have no host.
  std::string protocol = "amqp091";
  std::optional<std::string> queue{}, exchange{}, exchange_key{};
  field_table queue_arguments{};
  bool is_predeclared = false;
  // It is set if and only if the protocol is `amqp10`. The end then has no queue or exchange.
  std::optional<std::string> address{};

  friend bool operator==(const shovel_end&, const shovel_end&) = default;
};

struct shovel_definition {
  link_options options{};
  shovel_end source{}, destination{};
  field_table consumer_arguments{};
  bool deletes_after_queue_length = false;
  std::optional<std::uint64_t> delete_after_count{};
  std::optional<std::chrono::seconds> delete_after_duration{};
  basic_properties publish_properties{};  // Those that are set replace the message's.
  bool adds_forward_headers = false, adds_timestamp_header = false;
  // For an AMQP 1.0 destination. Each entry replaces the message's entry of that name, and is a scalar.
  field_table properties{}, application_properties{}, message_annotations{};

  friend bool operator==(const shovel_definition&, const shovel_definition&) = default;
};

struct upstream_definition {
  link_options options{};
  std::vector<link_uri> uris{};                    // at least one
  std::optional<std::string> exchange{}, queue{};  // The name upstream, if it differs.
  std::uint16_t max_hops = 1;                      // 1 to 32,767
  std::optional<std::int64_t> expires{}, message_ttl{};
  std::optional<std::string> queue_type{};
  bool trusts_user_id = false;
  bool keeps_resources = false;  // resource-cleanup-mode is `never`

  friend bool operator==(const upstream_definition&, const upstream_definition&) = default;
};

// These skip parameters that are inactive.
[[nodiscard]] bool has_links(const vhost_entry& vhost) noexcept;
[[nodiscard]] std::vector<shovel_definition> shovels_of(const vhost_entry& vhost);
// Returns the upstreams that the definition of a policy names, with the overrides of their set.
[[nodiscard]] std::vector<upstream_definition> upstreams_of(const vhost_entry& vhost,
                                                            const field_table& policy);
// A random number that tells this virtual host's links from those of other clusters. It is drawn with the
// first link, never changes, and is not exported.
[[nodiscard]] std::uint64_t link_site_of(const vhost_entry& vhost) noexcept;

}  // namespace posthorn
