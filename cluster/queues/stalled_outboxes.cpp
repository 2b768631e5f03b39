#include "cluster/queues/stalled_outboxes.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <tuple>
#include <utility>

namespace posthorn::cluster {

void stalled_outboxes::add(const outbox_figures& outbox, mailbox_address to, bool is_for_actors) {
  const std::lock_guard guard{mutex_};
  all_[&outbox] = {std::move(to), is_for_actors};
}

void stalled_outboxes::remove(const outbox_figures& outbox) {
  const std::lock_guard guard{mutex_};
  all_.erase(&outbox);
}

void stalled_outboxes::find_problems(const node_context& node, std::vector<problem>& out) const {
  struct backlog {
    std::uint64_t count = 0;
    std::int64_t since = INT64_MAX;
    bool is_full = false;
  };
  // Several journals of this node may have an outbox for the same receiver.
  std::map<std::tuple<bool, std::string, std::string>, backlog> by_receiver;
  {
    const auto now = node.now();
    const std::lock_guard guard{mutex_};
    for (const auto& [outbox, to] : all_) {
      const std::int64_t since = outbox->stalled_since;
      const std::uint64_t count = outbox->count;
      if (since == 0 || count == 0 || now - since < listed_after) continue;
      auto& its = by_receiver[{to.is_actor, to.address.vhost, to.address.name}];
      its = {its.count + count, std::min(its.since, since), its.is_full || outbox->is_receiver_full};
    }
  }
  std::vector<problem> found;
  for (const auto& [to, its] : by_receiver) {
    const auto& [is_actor, vhost, name] = to;
    auto reason = std::to_string(its.count) + (its.count == 1 ? " message waits" : " messages wait") +
                  " in an outbox for " + in_quotes(name) +
                  (its.is_full ? ", which is full" : ", which cannot be reached or cannot store them");
    found.push_back({problem_kind::outbox, is_actor ? "/actors/" + name : name, std::move(reason),
                     node.clock.date_of(its.since), its.count, is_actor ? std::string{} : vhost});
  }
  std::stable_sort(found.begin(), found.end(),
                   [](const auto& a, const auto& b) { return a.count > b.count; });
  if (found.size() > named_max) {
    auto& last = found[named_max - 1];
    for (auto i = named_max; i < found.size(); ++i) last.count += found[i].count;
    last.reason += "; messages also wait for " + std::to_string(found.size() - named_max) + " more receivers";
    found.resize(named_max);
  }
  std::move(found.begin(), found.end(), std::back_inserter(out));
}

}  // namespace posthorn::cluster
