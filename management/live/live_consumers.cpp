#include "management/live/live_consumers.hpp"

#include "base/json_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "management/api/messaging/client_totals.hpp"
#include "management/api/monitoring/actor_json.hpp"
#include "management/live/live_listing.hpp"
#include "management/live/live_tree.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

// Supervisors are numbered from 1.
constexpr std::uint32_t consumers_group = 0;

// "orders #17" is the consumer 17, of the queue "orders".
std::string path_of_consumer(const consumer_report& one) {
  return std::string{live_consumers::group_path} + '/' +
         percent_encoded(one.queue + " #" + std::to_string(one.id));
}

// Returns the connection's name in the tree.
std::string address_in_tree(const client_report& client) {
  const auto& host = client.peer_host;
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' +
         std::to_string(client.peer_port);
}

}  // namespace

bool live_consumers::refresh(const client_view& clients, std::int64_t now) {
  const auto interval = std::max(interval_min, static_cast<std::int64_t>(clients_.size() + entries_.size()));
  if (!awaited_ && (now - asked_at_ >= interval || now < asked_at_)) {
    asked_at_ = now;
    awaited_ = std::make_shared<arrival>();
    clients.list_own_clients([into = awaited_](std::vector<client_report> all) {
      const std::lock_guard guard{into->mutex};
      into->clients = std::move(all);
    });
  }
  std::optional<std::vector<client_report>> arrived;
  if (awaited_) {
    const std::lock_guard guard{awaited_->mutex};
    arrived.swap(awaited_->clients);
  }
  if (!arrived) return version_ != 0;
  awaited_ = nullptr;
  clients_ = std::move(*arrived);
  entries_.clear();
  for (const auto& client : clients_) {
    for (const auto& channel : client.channels) {
      for (const auto& consumer : channel.consumers) {
        // An MQTT subscription without a queue has no consumer id, and so no path.
        if (consumer.queue != mqtt_subscribers_queue) entries_.push_back({&client, &consumer});
      }
    }
  }
  std::sort(entries_.begin(), entries_.end(), [](const entry& a, const entry& b) {
    return std::pair{a.client->id, a.consumer->id} < std::pair{b.client->id, b.consumer->id};
  });
  ++version_;
  return true;
}

boost::json::object live_consumers::row_of(std::size_t slot) const {
  const auto& client = *entries_[slot].client;
  const auto& consumer = *entries_[slot].consumer;
  actor_summary summary;
  summary.path = path_of_consumer(consumer);
  summary.kind = "consumer";
  summary.state = consumer.is_active ? "running" : "waiting";
  auto out = actor_as_json(summary);
  out["slot"] = slot;
  out["mailbox_depth"] = consumer.held;
  boost::json::object facts;
  facts["tag"] = json_of_text(consumer.tag);
  facts["vhost"] = json_of_text(client.vhost);
  facts["queue"] = json_of_text(consumer.queue);
  facts["prefetch"] = consumer.prefetch;
  facts["connection"] = json_of_text(connection_name_of(client));
  const auto name = given_name_of(client);
  facts["client"] = json_of_text(name.empty() ? address_in_tree(client) : name);
  out["consumer"] = std::move(facts);
  return out;
}

void live_consumers::add_to(live_snapshot& tree, std::uint32_t parent, live_figure figure,
                            std::size_t in_cell) const {
  boost::json::object names;
  for (std::size_t index = 0; clients_.size() <= live_tree::few && index < clients_.size(); ++index) {
    if (const auto name = given_name_of(clients_[index]); !name.empty())
      names[address_in_tree(clients_[index])] = json_of_text(name);
  }
  tree.around += ",\"clients\":" + json_text(names);
  if (entries_.empty()) return;
  constexpr std::uint8_t state_waiting = 0, state_running = 2;
  live_listing group{consumers_group, parent, group_path, "consumers"};
  for (const auto& one : entries_) {
    const live_child child{.state = one.consumer->is_active ? state_running : state_waiting};
    group.cells.push_back(cell_of(child, figure == live_figure::waiting ? one.consumer->held : 0, false, 0));
    group.waiting += one.consumer->held;
  }
  group.add_to(tree, in_cell, [this](std::size_t slot) { return row_of(slot); });
}

result<boost::json::object> live_consumers::find(const live_subscription& want) const {
  if (want.slot && *want.slot < entries_.size() && want.path == group_path) return row_of(*want.slot);
  // Only the id is compared, which ends the path.
  const auto name = percent_decoded(want.path).value_or("");
  const auto id = name.substr(name.rfind('#') + 1);
  for (std::size_t slot = 0; !want.slot && slot < entries_.size(); ++slot) {
    if (std::to_string(entries_[slot].consumer->id) == id) return row_of(slot);
  }
  return error{errc::unreachable, "there is no such consumer"};
}

}  // namespace posthorn::http
