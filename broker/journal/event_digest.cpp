#include "broker/journal/event_digest.hpp"

#include "broker/telemetry/problems.hpp"

#include <utility>

namespace posthorn {

tree_event event_digest::add(tree_event event, const std::string& group, std::uint64_t& last_number) {
  if (const auto second = event.at / 1000; std::exchange(second_, second) != second) known_.clear();
  event.count = 1;
  if (group.empty()) {
    event.number = ++last_number;
    return event;
  }
  const key which{group, event.kind, kernel_of(event.reason)};
  if (const auto found = known_.find(which); found != known_.end()) {
    event.number = found->second.number;
    event.count = ++found->second.count;
    return event;
  }
  event.number = ++last_number;
  if (known_.size() < kinds_max) known_.emplace(which, known{event.number, 1});
  return event;
}

tree_event node_event_digest::add(tree_event event, const std::string& source, std::uint64_t& last_number) {
  if (const auto minute = event.at / 60'000; std::exchange(minute_, minute) != minute) known_.clear();
  auto& of_kind = known_[{event.kind, source}];
  texts which{event.path, event.reason};
  if (of_kind.size() >= (event.kind.ends_with("_refused") ? share_of_refusals : share) &&
      !of_kind.contains(which)) {
    which = {};
    event.reason += " (the last of several different ones in this minute)";
  }
  auto& same = of_kind[which];
  if (same.number == 0) same.number = ++last_number;
  event.number = same.number;
  event.count = ++same.count;
  return event;
}

}  // namespace posthorn
