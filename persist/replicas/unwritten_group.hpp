// The changes of one journal group that are carried out and not yet written, as what is left of them.
//
// A write takes all of it but the younger messages, which are likely to be erased soon. The tables are then ahead of the index that
// is written with them. That does no harm: each change sets or erases keys whatever they held, so carrying out the entries behind
// that index again leads to the same content.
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

// A node counts the changes of all its groups, from 1.
using change_serial = std::uint64_t;

struct unwritten_message {
  sequence at{};
  std::int64_t expires_at = 0;
  std::span<const std::byte> bytes;
  change_serial serial = 0;
  std::shared_ptr<const std::string> change;
};

// A mailbox differs from the tables by this, and by its unwritten messages. The fields count in their order.
struct mailbox_delta {
  change_serial changed_by = 0;  // 0: the tables have all of this
  change_serial dropped_by = 0;  // unless it is 0, all that the tables have is gone
  bool exists = true;
  sequence used{};
  std::string path{};
  sequence_set erased{};  // their counts go with them
  std::map<sequence, past_deliveries::returned_message> counts{};
  std::map<std::string, std::string, std::less<>> records{};
  std::vector<std::variant<trash_entry, trash_id>> bin{};  // a part comes, or an entry leaves
};

struct mailbox_extract {
  mailbox_id id{};
  mailbox_delta delta{};
  std::vector<unwritten_message> messages{};  // in order
};

// One transaction writes this of a group.
struct group_extract {
  group_id group{};
  std::uint64_t index = 0;  // the tables have all up to here afterwards
  std::vector<std::shared_ptr<const atomic_writes>> turns{};
  std::vector<mailbox_extract> mailboxes{};
  std::size_t notes_size = 0;
};

class unwritten_group {
public:
  struct changed_mailbox {
    mailbox_delta delta;
    std::map<sequence, unwritten_message> messages;
  };
  struct held_change {
    std::uint64_t index_before = 0;
    std::size_t size = 0, message_count = 0;
  };

  explicit unwritten_group(std::uint64_t stored_index = 0) : stored_{stored_index}, carried_{stored_index} {}

  void add(std::uint64_t index, change_serial serial, decoded_change change);
  // Copies all but the messages of changes behind `last`.
  [[nodiscard]] group_extract extract(group_id group, change_serial last) const;
  // More may have been added since the extract was made, but no other extract was written.
  void on_written(const group_extract& written);

  [[nodiscard]] std::uint64_t stored_index() const noexcept { return stored_; }
  [[nodiscard]] bool empty() const noexcept {
    return stored_ == carried_ && mailboxes_.empty() && turns_.empty();
  }
  // It takes about so many octets of memory.
  [[nodiscard]] std::size_t size() const noexcept { return held_size_ + notes_size_; }
  // Says whether a change up to this one has unwritten states, timers or events.
  [[nodiscard]] bool has_turns_up_to(change_serial last) const noexcept {
    return !turns_.empty() && turns_.front().first <= last;
  }
  [[nodiscard]] const std::map<mailbox_id, changed_mailbox>& mailboxes() const noexcept { return mailboxes_; }
  [[nodiscard]] const std::map<change_serial, held_change>& held() const noexcept { return held_; }

private:
  changed_mailbox& touch(mailbox_id id, change_serial serial, sequence used = {});
  void add_messages(const carried_batch& batch, change_serial serial,
                    const std::shared_ptr<const std::string>& bytes);
  void add_notes(carried_batch& batch, change_serial serial);
  void add_turn(atomic_writes turn, change_serial serial);
  void erase_messages(changed_mailbox& its, sequence_range range);
  void drop(mailbox_id id, change_serial serial);
  void release(change_serial serial);

  std::uint64_t stored_, carried_;
  std::map<mailbox_id, changed_mailbox> mailboxes_;
  std::map<change_serial, held_change> held_;
  std::deque<std::pair<change_serial, std::shared_ptr<const atomic_writes>>> turns_;
  std::size_t held_size_ = 0, notes_size_ = 0;
};

}  // namespace posthorn
