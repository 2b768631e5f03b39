// Orders the changes of different Raft groups, so that a promoted standby has no part of a transaction without
// the parts that caused it. Each message of a commit carries a stamp, which is a vector clock over the groups' logs.
//
// Threads   any.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn {

// A group stores its latest stamp in this record of `receipts_of(group)`.
inline constexpr std::string_view stamp_record_key = "after";

class causal_stamps {
public:
  causal_stamps() = default;
  virtual ~causal_stamps() = default;
  causal_stamps(const causal_stamps&) = delete;
  causal_stamps& operator=(const causal_stamps&) = delete;

  // Covers all that this node has committed or heard of. It is empty if the cluster has no standby.
  [[nodiscard]] virtual std::string stamp() const = 0;
  // Call this before the message is delivered, also within one node. All later changes of the groups that this
  // node leads then depend on the stamp. An empty or malformed stamp is ignored.
  virtual void hear(std::string_view stamp) = 0;
  [[nodiscard]] virtual std::uint64_t heard_count() const noexcept = 0;
};

}  // namespace posthorn
