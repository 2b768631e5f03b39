#include "gateway/mqtt/local_subscribers.hpp"

#include "gateway/mqtt/client.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

namespace posthorn::mqtt {

void local_subscribers::add(const std::string& vhost, const std::string& filter, live_scope scope,
                            client& who) {
  const auto index = static_cast<std::size_t>(scope);
  if (vhosts_[vhost][index].add(filter, &who))
    hub_.routes.change(thread_, {peer_change::verb::add_filter, vhost, filter, index});
}

void local_subscribers::remove(const std::string& vhost, const std::string& filter, live_scope scope,
                               client& who) {
  const auto index = static_cast<std::size_t>(scope);
  auto& both = vhosts_[vhost];
  if (both[index].remove(filter, &who))
    hub_.routes.change(thread_, {peer_change::verb::remove_filter, vhost, filter, index});
  if (both[0].empty() && both[1].empty()) vhosts_.erase(vhost);
}

void local_subscribers::deliver(batch messages) {
  waiting_.push_back(std::move(messages));
  if (waiting_.size() == 1) deliver_next();
}

void local_subscribers::deliver_next() {
  // Other connections get the thread after about this many deliveries, which take a few milliseconds. The limit in
  // bytes lets a socket drain before its output counts as congested.
  constexpr std::size_t deliveries_max = 32'768, size_max = std::size_t{256} << 10;
  auto& first = waiting_.front();
  const auto found = vhosts_.find(first.vhost);
  if (found == vhosts_.end()) first.next = first.messages.size();
  std::deque<message_view> views;
  boost::unordered_flat_map<client*, std::vector<const message_view*>> shares;
  for (std::size_t count = 0, size = 0;
       first.next < first.messages.size() && count < deliveries_max && size < size_max;) {
    const auto& view = views.emplace_back(view_of(*first.messages[first.next++]).value());
    const auto add_to = [&](client* who) {
      auto& own = shares[who];
      if (own.empty() || own.back() != &view) own.push_back(&view);
      ++count;
    };
    found->second[0].match(view.topic(), add_to);
    if (view.qos == 0) found->second[1].match(view.topic(), add_to);
    size += view.message->footprint();
  }
  // A connection that ends meanwhile is destroyed by a later handler.
  for (const auto& [who, messages] : shares) who->on_live(messages);
  if (first.next == first.messages.size()) waiting_.pop_front();
  if (!waiting_.empty()) hub_.threads[thread_].mailbox->post([this] { deliver_next(); });
}

}  // namespace posthorn::mqtt
