// Orders the changes of different Raft groups, so that a promoted standby has no part of a transaction without
// the parts that caused it. Each message of a commit carries a stamp, which is a vector clock over the groups' logs.
//
// Stamps make the groups of a standby wait for each other. So they are off until a transaction spans two journals,
// or a cluster with a standby has durable actors.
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

  // Call this before a transaction makes one journal depend on another. A node also enables stamps when it hears
  // one, or when it leads a group that has stored one.
  virtual void enable() noexcept = 0;
  // Covers all that this node has committed or heard of. It is empty while stamps are off, or without a standby.
  [[nodiscard]] virtual std::string stamp() const = 0;
  // Returns the stamp also without a standby, because one may join while an outbox has a transaction's messages.
  [[nodiscard]] virtual std::string stamp_to_store() const = 0;
  // Call this before the message is delivered, also within one node. All later changes of the groups that this
  // node leads then depend on the stamp. An empty or malformed stamp is ignored.
  virtual void hear(std::string_view stamp) = 0;
  // Grows whenever the groups must store the stamp again. It is 0 while stamps are off.
  [[nodiscard]] virtual std::uint64_t heard_count() const noexcept = 0;
};

}  // namespace posthorn
