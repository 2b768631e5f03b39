// A frame of cluster/calls/calls.capnp as a plain value.
#pragma once

#include "cluster/links/frame.hpp"
#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct call_frame {
  // The values travel between nodes. The last three are replies with the error code of the same name.
  enum class kind : std::uint8_t { request, reply, refused, overloaded, unreachable };

  std::uint64_t incarnation = 0, number = 0;
  kind what{};
  std::string bytes{}, stamp{};
  std::vector<envelope_ptr> messages{};
  std::uint8_t service = 0;
  group_id group{};
  std::uint64_t metadata_index = 0;
  bool fails_in_backup = false;
};

[[nodiscard]] frame to_frame(const call_frame& from);
[[nodiscard]] result<call_frame> read_call_frame(const frame& from);

}  // namespace posthorn::cluster
