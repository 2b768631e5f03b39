// The replicated mailboxes of a store. Every read includes changes that are applied but not yet written, as
// do `store::load` and `store::survey`. The states, timers and histories of actors are read from the store:
// see `replica_writer::has_shown_turns`.
//
// A mailbox belongs to a group from the first change that names it until it is dropped, or its actor is forgotten.
//
// Threads   any.
// Errors    `corrupted`: a record is damaged.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"
#include "mailbox/queue/trash_entry.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class replica_writer;
class store;

struct replicated_mailbox {
  mailbox_id id{};
  sequence used{};                 // the highest sequence that was ever appended, also if it is erased
  bool may_have_messages = false;  // messages in the trash count; records do not
  std::string path{};              // empty if the mailbox belongs to no actor
};

// Two replicas that have applied everything that their group has committed have the same digest. It excludes
// times, because each node has its own clock.
struct group_digest {
  std::uint64_t index = 0, messages = 0, hash = 0;

  friend bool operator==(const group_digest&, const group_digest&) = default;
};

class replicas {
public:
  explicit replicas(store& of);
  ~replicas();
  replicas(const replicas&) = delete;
  replicas& operator=(const replicas&) = delete;

  // Returns up to `count_max` of the group's mailboxes in id order, beginning at `from`. It leaves out actors
  // that have no messages. Only an empty list means that there are no more.
  [[nodiscard]] result<std::vector<replicated_mailbox>> mailboxes_of(group_id group, mailbox_id from = {},
                                                                     std::size_t count_max = SIZE_MAX) const;
  // Both return 0 for a mailbox that belongs to no group on this node.
  [[nodiscard]] result<group_id> group_of(mailbox_id mailbox) const;
  [[nodiscard]] result<sequence> used(mailbox_id mailbox) const;
  // Counts the messages up to `up_to` and their deliveries into `empty`, and sets the current `used`,
  // `binned` and `records`.
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id mailbox, sequence up_to,
                                                 recovered_mailbox empty) const;
  // Unlike `store::load`, this may always return an empty list, and does not decrypt.
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                         const load_request& request) const;
  // Returns an empty string if there is no such record.
  [[nodiscard]] result<std::string> record(mailbox_id mailbox, std::string_view key) const;
  // Returns the mailbox's trash entries with their message counts. Recovery at startup does not report them.
  [[nodiscard]] result<std::vector<trash_entry>> bin_of(mailbox_id mailbox) const;
  // Reads the whole group. Returns nullopt if some of it is not written yet, which takes up to two seconds.
  [[nodiscard]] result<std::optional<group_digest>> digest(group_id group) const;

  [[nodiscard]] replica_writer& writer() const noexcept { return *writer_; }

private:
  [[nodiscard]] result<recovered_mailbox> count_messages(mailbox_id mailbox, sequence up_to,
                                                         recovered_mailbox empty) const;

  std::unique_ptr<replica_writer> writer_;
};

}  // namespace posthorn
