#include "broker/queues/clients/noted_deliveries.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

void noted_deliveries::hold_back_some(effects& fx, std::uint64_t batch) {
  auto& all = fx.deliveries;
  fx.notes = false;
  auto first = all.begin();
  if (waiting_.empty()) {
    first = std::find_if(all.begin(), all.end(), [](const delivery& d) { return d.waits_for_note; });
  }
  for (auto d = first; d != all.end(); ++d) waiting_.push_back({batch, std::move(*d)});
  all.erase(first, all.end());
}

bool noted_deliveries::release_some(effects& fx, std::uint64_t batch) {
  auto end = waiting_.begin();
  for (; end != waiting_.end() && end->batch <= batch; ++end) fx.deliveries.push_back(std::move(end->what));
  waiting_.erase(waiting_.begin(), end);
  return true;
}

void noted_deliveries::give_back(consumer_id consumer, mailbox& box) {
  if (waiting_.empty()) [[likely]]
    return;
  std::vector<sequence_range> back;
  std::erase_if(waiting_, [&](const waiting_delivery& w) {
    if (w.what.to != consumer) return false;
    back.push_back({w.what.at, w.what.at});
    return true;
  });
  box.give_back(consumer, back);
}

void noted_deliveries::give_all_back(mailbox& box) {
  while (!waiting_.empty()) give_back(consumer_id{waiting_.front().what.to}, box);
}

}  // namespace posthorn
