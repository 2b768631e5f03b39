// The exchange type x-federation-upstream, which a federation link declares at its upstream. It is a fanout
// exchange that drops messages which have made too many hops, or which came from the link's own side.
//
// Threads   plain values.
#pragma once

#include "mailbox/message/field_table.hpp"

namespace posthorn {

inline constexpr std::string_view max_hops_argument = "x-max-hops";

struct hop_limit {
  std::int64_t hops_max = 1;
  std::optional<std::string> downstream_name{}, downstream_vhost{};

  // Returns the reason, in RabbitMQ's words, if an exchange cannot have these arguments.
  [[nodiscard]] static std::optional<std::string> invalid(const field_table& arguments);
  [[nodiscard]] static hop_limit of(const field_table& arguments);

  // Decides by the header x-received-from, which has one entry for each hop.
  [[nodiscard]] bool lets_pass(const field_table& headers) const;
};

}  // namespace posthorn
