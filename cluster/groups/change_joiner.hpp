// Reassembles changes that were split across several log entries.
#pragma once

#include "cluster/consensus/group_log.hpp"

namespace posthorn::cluster {

using change_ptr = std::shared_ptr<const std::string>;

// The first piece reserves memory for the rest, so that a large buffer is never moved. The size comes from
// another node, so it is capped.
inline void add_piece(std::string& whole, const std::string& piece, std::uint64_t rest) {
  if (whole.empty()) whole.reserve(piece.size() + std::min(rest, std::uint64_t{1} << 30U));
  whole += piece;
}

class change_joiner {
public:
  // Returns the change that this entry completes, or null. An entry that is not a change discards any change
  // that an earlier leader left unfinished. A leader that still has the whole change passes it as `known`,
  // which avoids copying.
  change_ptr add(const group_entry_ptr& entry, change_ptr known = nullptr) {
    if (entry->kind != entry_kind::change) {
      *this = {};
      return nullptr;
    }
    if (!whole_) whole_ = std::move(known);
    if (!whole_ && entry->rest == 0) return {entry, &entry->data};
    if (!whole_) whole_ = growing_ = std::make_shared<std::string>();
    if (growing_) add_piece(*growing_, entry->data, entry->rest);
    if (entry->rest != 0) return nullptr;
    growing_.reset();
    return std::exchange(whole_, nullptr);
  }

private:
  change_ptr whole_;
  std::shared_ptr<std::string> growing_;
};

}  // namespace posthorn::cluster
