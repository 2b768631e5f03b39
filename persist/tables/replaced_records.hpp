// The states, timers and entries in a list of turns that a later write in that list sets or erases again. A
// transaction that writes all the turns leaves them out, and the tables get the same content.
//
// Ownership   it refers to the records of the turns, which outlive it.
#pragma once

#include "persist/tables/actor_records.hpp"

#include <memory>
#include <span>
#include <unordered_set>

namespace posthorn {

class replaced_records {
public:
  replaced_records() = default;
  explicit replaced_records(std::span<const std::shared_ptr<const atomic_writes>> turns);

  // `record` is an element of a list in one of the turns, and not a copy.
  template <class Record>
  [[nodiscard]] bool contains(const Record& record) const {
    return records_.contains(&record);
  }

private:
  std::unordered_set<const void*> records_;
};

}  // namespace posthorn
