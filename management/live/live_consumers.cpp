#include "management/live/live_consumers.hpp"

#include "base/json_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "management/api/messaging/client_totals.hpp"
#include "management/api/monitoring/actor_json.hpp"
#include "management/live/live_tree.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

// Supervisors are numbered from 1, and no child of theirs has a slot that a frame of cells cannot name.
constexpr std::uint32_t consumers_group = 0, consumers_slot = 1U << 24U;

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
  std::vector<std::uint8_t> cells;
  std::uint64_t unacknowledged = 0;
  for (const auto& one : entries_) {
    const live_child child{.state = one.consumer->is_active ? state_running : state_waiting};
    cells.push_back(cell_of(child, figure == live_figure::waiting ? one.consumer->held : 0, false, 0));
    unacknowledged += one.consumer->held;
  }
  boost::json::object row;
  row["parent"] = parent;
  row["slot"] = consumers_slot;
  row["path"] = json_of_text(group_path);
  row["kind"] = "consumers";
  row["strategy"] = "dynamic";
  row["state"] = "running";
  row["slots"] = entries_.size();
  row["children"] = entries_.size();
  row["restarts_left"] = nullptr;
  row["restarts_of"] = nullptr;
  row["period_ms"] = nullptr;
  row["waiting"] = unacknowledged;
  row["handled"] = 0;
  row["broken"] = 0;
  if (entries_.size() <= live_tree::few) {
    boost::json::object singles;
    for (std::size_t slot = 0; slot < entries_.size(); ++slot) singles[std::to_string(slot)] = row_of(slot);
    row["singles"] = std::move(singles);
  }
  tree.rows.push_back({std::to_string(consumers_group), json_text(row)});
  tree.groups.push_back({consumers_group, merged_cells(cells, in_cell)});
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
