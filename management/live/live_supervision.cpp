#include "management/live/live_supervision.hpp"

#include "base/json_text.hpp"
#include "management/api/monitoring/actor_json.hpp"
#include "management/live/live_json.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/message_view.hpp"
#include "net/http/query.hpp"

#include <boost/json/object.hpp>

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// How often a tree is scanned as a whole, and how long one is kept without a subscription.
constexpr std::int64_t tree_interval = 950, tree_kept = 5000;

struct mailbox_name {
  std::string vhost, name;
};

// The mailbox of a queue or a durable actor: "/vhosts/%2F/queues/orders", "/actors/order/7".
std::optional<mailbox_name> mailbox_named_by(const std::string& path) {
  const auto parts = path_segments(path);
  if (!parts) return std::nullopt;
  if (parts->size() == 4 && (*parts)[0] == "vhosts" && (*parts)[2] == "queues")
    return mailbox_name{(*parts)[1], (*parts)[3]};
  if (parts->size() == 3 && (*parts)[0] == "actors")
    return mailbox_name{"/", (*parts)[1] + '/' + (*parts)[2]};
  return std::nullopt;
}

live_outcome snapshot_of_row(const live_subscription& want, const result<json::object>& row) {
  if (!row) return live_fault{want.id, 404, row.error().text};
  auto out = std::make_shared<live_snapshot>();
  out->is_object = true;
  out->rows.push_back({"", json_text(*row)});
  return std::shared_ptr<const live_snapshot>{std::move(out)};
}

}  // namespace

void live_supervision::begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed) {
  now_ = now;
  relay_.begin(now);
  std::erase_if(trees_, [&](const auto& known) { return is_due(known.second.wanted_at, tree_kept); });
  if (trees_.empty()) return;
  auto touched = changed;
  if (const auto version = live_.unable_version(); std::exchange(unable_version_, version) != version) {
    const auto all = live_.list_unable();
    std::set<std::string> unable{all.begin(), all.end()};
    std::set_symmetric_difference(unable.begin(), unable.end(), unable_.begin(), unable_.end(),
                                  std::inserter(touched, touched.end()));
    unable_ = std::move(unable);
  }
  if (touched.empty() && !some_missed) return;
  for (auto& [key, known] : trees_) known.tree.look_at(touched, now, unable_);
}

live_outcome live_supervision::snapshot_of(const live_subscription& want) {
  if (want.node == "*")
    return live_fault{want.id, 400, "each node has its own tree: subscribe to each by name"};
  if (want.node.empty() || want.node == node_.broker.node_name()) return own_snapshot_of(want);
  return relay_.snapshot_of(want);
}

live_outcome live_supervision::own_snapshot_of(const live_subscription& want) {
  if (want.what == live_subject::tree) return tree(want);
  if (want.what == live_subject::failures) return failures();
  if (!want.node.empty() && want.path.starts_with(live_topics::group_path)) {
    topics_.refresh(live_, now_);
    return snapshot_of_row(want, topics_.find(want));
  }
  const bool is_consumer = !want.node.empty() && want.path.starts_with(live_consumers::group_path);
  return is_consumer && node_.clients != nullptr ? consumer(want) : actor(want);
}

result<live_supervision::followed_tree*> live_supervision::tree_of(const std::string& path,
                                                                   live_figure figure, std::size_t cells,
                                                                   bool is_of_cluster) {
  const bool hides_outboxes = is_of_cluster && if_member(node_.cluster) != nullptr;
  const auto key = std::to_string(static_cast<int>(figure)) + ' ' + std::to_string(cells) +
                   (hides_outboxes ? '-' : '+') + path;
  auto found = trees_.find(key);
  if (found == trees_.end()) {
    found =
        trees_
            .emplace(key, followed_tree{live_tree{live_, node_.actors, path, figure, cells, hides_outboxes}})
            .first;
    unable_version_ = live_.unable_version();
    const auto all = live_.list_unable();
    unable_ = {all.begin(), all.end()};
  }
  auto& known = found->second;
  known.wanted_at = now_;
  if (is_due(known.looked_at, tree_interval)) {
    known.looked_at = now_;
    if (const auto looked = known.tree.look(now_, unable_); !looked) {
      trees_.erase(found);
      return looked.error();
    }
  }
  return &known;
}

live_outcome live_supervision::tree(const live_subscription& want) {
  const auto its = tree_of(want.path, want.figure, want.cells, !want.node.empty());
  if (!its) return live_fault{want.id, 404, its.error().text};
  auto& known = **its;
  const auto parent = known.tree.number_of(std::string{live_consumers::parent_path});
  if (want.node.empty() || !parent || node_.clients == nullptr) return known.tree.picture();
  consumers_.refresh(*node_.clients, now_);
  const std::pair versions{known.tree.changes(), consumers_.version()};
  if (std::exchange(known.shown_versions, versions) == versions) return known.with_consumers;
  auto out = std::make_shared<live_snapshot>(*known.tree.picture());
  out->version = ++last_version_;
  consumers_.add_to(*out, *parent, want.figure, known.tree.in_cell());
  if (const auto root = known.tree.number_of("/")) {
    topics_.refresh(live_, now_);
    topics_.add_to(*out, *root, want.figure, known.tree.in_cell());
  }
  known.with_consumers = std::move(out);
  return known.with_consumers;
}

live_outcome live_supervision::consumer(const live_subscription& want) {
  if (!consumers_.refresh(*node_.clients, now_)) return made{};
  return snapshot_of_row(want, consumers_.find(want));
}

live_outcome live_supervision::failures() {
  const auto all = tree_of("/", live_figure::waiting, live_subscription{}.cells, true);
  if (!all) return live_fault{0, 503, all.error().text};
  const auto changes = (*all)->tree.changes();
  if (failures_ && failures_->version == changes) return failures_;
  auto out = std::make_shared<live_snapshot>();
  out->version = changes;
  std::map<std::string, std::int64_t> since;
  const auto paths = (*all)->tree.down();
  for (const auto& path : paths) {
    if (out->rows.size() >= failures_max) break;
    const auto found = live_.find_failure(path);
    if (!found) continue;
    const auto known = failing_since_.find(path);
    const auto first_at = found->first_at != 0            ? found->first_at
                          : known != failing_since_.end() ? known->second
                                                          : found->last_at;
    since.emplace(path, first_at);
    json::object row;
    row["slot"] = found->slot;
    row["state"] = json_of_text(found->state);
    row["kind"] = json_of_text(found->kind);
    row["reason"] = json_of_text(found->reason);
    row["reason_id"] = found->reason_id;
    row["count"] = found->count;
    row["first_at"] = first_at;
    row["last_at"] = found->last_at;
    row["next_try_at"] = time_or_null(found->next_try_at);
    row["restarts_left"] = found->restarts_left;
    out->rows.push_back({path, json_text(row)});
  }
  failing_since_ = std::move(since);
  out->around = counts_text(paths.size(), paths.size());
  failures_ = std::move(out);
  return failures_;
}

// Only an actor that cannot get on is asked for it: the others have done with their first message before anybody could look.
std::optional<std::uint64_t> live_supervision::head_of_mailbox(const std::string& path) const {
  const auto failure = node_.messages == nullptr ? std::nullopt : live_.find_failure(path);
  const auto box = failure ? mailbox_named_by(path) : std::nullopt;
  if (!box) return std::nullopt;
  const auto first = node_.messages->list_messages(box->vhost, box->name, 0, 1);
  return first && !first->empty() ? std::optional{first->front().place} : std::nullopt;
}

// A cell has no name. Who asks for the actor on it names its supervisor and the slot.
result<std::string> live_supervision::path_on_slot(const std::string& group, std::uint32_t slot) const {
  std::string name;
  const auto looked = live_.look(group, SIZE_MAX, [&](const live_child& child) {
    if (child.slot == slot) name = child.name;
  });
  if (!looked) return looked.error();
  if (name.empty()) return error{errc::unreachable, "this slot no longer has an actor"};
  return (looked->path == "/" ? looked->path : looked->path + '/') + name;
}

live_outcome live_supervision::actor(const live_subscription& want) const {
  const auto path = want.slot ? path_on_slot(want.path, *want.slot) : result<std::string>{want.path};
  const auto found = path ? node_.actors.show_actor(*path) : result<actor_summary>{path.error()};
  if (!found)
    return live_fault{want.id, found.error().code == errc::refused ? 400U : 404U, found.error().text};
  auto out = std::make_shared<live_snapshot>();
  out->is_object = true;
  auto row = actor_as_json(*found);
  row["head"] = nullptr;
  if (const auto place = head_of_mailbox(*path)) row["head"] = *place;
  out->rows.push_back({"", json_text(row)});
  return made{std::move(out)};
}

}  // namespace posthorn::http
