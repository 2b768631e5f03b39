// The net effect of those changes of one Raft group that are applied but not yet written.
//
// A flush writes everything except the newer messages, which are likely to be erased soon. The tables are
// then ahead of the index that is stored with them. That is safe: each change sets or erases keys whatever
// they contained, so replaying the entries after that index produces the same content.
//
// Ownership   a plain value. It shares the bytes of each change until the last of its messages is written or erased.
#pragma once

#include "persist/replicas/decoded_change.hpp"

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {

// Numbers the changes of all groups on a node, starting at 1.
using change_serial = std::uint64_t;

struct unwritten_message {
  sequence at{};
  std::int64_t expires_at = 0;
  std::span<const std::byte> bytes;
  change_serial serial = 0;
  std::shared_ptr<const std::string> change;
};

struct unwritten_log : log_change {
  std::shared_ptr<const std::string> change;  // contains the bodies
};

// How a mailbox differs from the tables, apart from its unwritten messages. The fields apply in declaration
// order.
struct mailbox_delta {
  change_serial changed_by = 0;  // 0 if the tables already contain this delta
  change_serial dropped_by = 0;  // if not 0, the mailbox's data in the tables is deleted
  bool exists = true;
  sequence used{};
  std::string path{};
  sequence_set erased{};  // their delivery counts are erased too
  std::map<sequence, past_deliveries::returned_message> counts{};
  std::map<std::string, std::string, std::less<>> records{};
  std::vector<std::variant<trash_entry, trash_id>> bin{};  // adds a part, or removes an entry
  std::vector<std::shared_ptr<const unwritten_log>> logs{};
};

struct mailbox_extract {
  mailbox_id id{};
  mailbox_delta delta{};
  std::vector<unwritten_message> messages{};  // in order
};

// The data of one group that one transaction writes.
struct group_extract {
  group_id group{};
  std::uint64_t index = 0;  // after the write, the tables contain all entries up to this index
  std::vector<std::shared_ptr<const atomic_writes>> turns{};
  std::vector<mailbox_extract> mailboxes{};
  std::size_t notes_size = 0;
  std::size_t log_size = 0;  // 0 if it appends to no segment
};

class unwritten_group {
public:
  struct changed_mailbox {
    mailbox_delta delta;
    std::map<sequence, unwritten_message> messages;
  };
  struct held_turn {
    change_serial serial = 0;
    std::shared_ptr<const atomic_writes> writes;
  };
  struct held_change {
    std::uint64_t index_before = 0;
    std::size_t size = 0, message_count = 0;
  };

  explicit unwritten_group(std::uint64_t stored_index = 0) : stored_{stored_index}, carried_{stored_index} {}

  void add(std::uint64_t index, change_serial serial, decoded_change change);
  // Copies everything except the messages of changes after `last`.
  [[nodiscard]] group_extract extract(group_id group, change_serial last) const;
  // More may have been added since the extract was made, but no other extract was written.
  void on_written(const group_extract& written);

  [[nodiscard]] std::uint64_t stored_index() const noexcept { return stored_; }
  [[nodiscard]] std::uint64_t applied_index() const noexcept { return carried_; }
  [[nodiscard]] bool empty() const noexcept {
    return stored_ == carried_ && mailboxes_.empty() && turns_.empty();
  }
  // The approximate memory use in bytes.
  [[nodiscard]] std::size_t size() const noexcept { return held_size_ + notes_size_ + log_size_; }
  // The part of it that goes to segment files.
  [[nodiscard]] std::size_t log_size() const noexcept { return log_size_; }
  // Returns true if a change up to `last` has unwritten states, timers or events.
  [[nodiscard]] bool has_turns_up_to(change_serial last) const noexcept {
    return !turns_.empty() && turns_.front().serial <= last;
  }
  [[nodiscard]] const std::deque<held_turn>& turns() const noexcept { return turns_; }
  [[nodiscard]] const std::map<mailbox_id, changed_mailbox>& mailboxes() const noexcept { return mailboxes_; }
  [[nodiscard]] const std::map<change_serial, held_change>& held() const noexcept { return held_; }

private:
  changed_mailbox& touch(mailbox_id id, change_serial serial, sequence used = {});
  void add_messages(const carried_batch& batch, change_serial serial,
                    const std::shared_ptr<const std::string>& bytes);
  void add_notes(carried_batch& batch, change_serial serial);
  void add_log(unwritten_log log, change_serial serial);
  void add_turn(atomic_writes turn, change_serial serial);
  void erase_messages(changed_mailbox& its, sequence_range range);
  void drop(mailbox_id id, change_serial serial);
  void release(change_serial serial);

  std::uint64_t stored_, carried_;
  std::map<mailbox_id, changed_mailbox> mailboxes_;
  std::map<change_serial, held_change> held_;
  std::deque<held_turn> turns_;
  std::size_t held_size_ = 0, notes_size_ = 0, log_size_ = 0;
};

}  // namespace posthorn
