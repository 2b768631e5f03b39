#include "cli/cluster/cluster_backup.hpp"

#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/cluster/backup_plan.hpp"
#include "persist/tools/backup_pieces.hpp"

#include <algorithm>
#include <future>
#include <random>
#include <set>
#include <thread>
#include <utility>

namespace posthorn {
namespace {

using backup_clock = std::chrono::steady_clock;

// Groups have so long to elect their leaders, and nodes to take their snapshots together.
constexpr std::chrono::seconds moment_wait_max{10};
constexpr std::chrono::milliseconds moment_interval{300};
// A node holds its outboxes for ten seconds, so no step of that time is waited for longer.
constexpr std::chrono::seconds step_time_max{8}, piece_time_max{30}, closing_time_max{2};

// The snapshots of the nodes under one id. They are closed with this object.
class node_snapshots {
public:
  node_snapshots(const node_access& access, std::vector<backup_member> all)
      : members{std::move(all)}, access_{access} {
    std::random_device chance;
    id_ = std::to_string((std::uint64_t{chance()} << 30U) ^ chance());
  }
  ~node_snapshots() {
    // A node that does not hear this closes its snapshot by itself.
    (void)on_all([this](const backup_member& one) { return close(one); });
  }
  node_snapshots(const node_snapshots&) = delete;
  node_snapshots& operator=(const node_snapshots&) = delete;

  // All nodes do it at once, so that their moments lie close together.
  result<void> order_all(const char* method, const char* step) {
    return on_all([&, this](const backup_member& one) -> result<void> {
      const auto answer = http_order_ok(access_, {method, path_of(one) + step}, step_time_max);
      return answer ? result<void>{} : answer.error();
    });
  }

  result<void> take() {
    return on_all([this](backup_member& one) -> result<void> {
      const auto answer = http_order_ok(access_, {"POST", path_of(one) + "/snapshot"}, step_time_max);
      if (!answer) return answer.error();
      const auto told = parse_json(answer->body).value;
      if (!part(told, "clock_ahead").is_int64())
        return refused("the server at " + access_.url + " is not a Posthorn node");
      one.schema_index = number_at(told, "schema_index");
      one.clock_ahead = part(told, "clock_ahead").get_int64();
      for (const auto& each : items_at(told, "replicas"))
        one.replicas[{number_at(each, "group")}] = {number_at(each, "index"), part(each, "leads") == true};
      return {};
    });
  }

  result<backup_piece> fetch(const backup_member& from, std::string_view of, std::string_view place) const {
    const auto path =
        path_of(from) + "/piece?part=" + std::string{of} + "&place=" + percent_encoded(place) + "&offset=";
    std::string sealed;
    while (sealed.size() < size_of_backup_piece(sealed).value_or(SIZE_MAX)) {
      const auto more = http_get_ok(access_, path + std::to_string(sealed.size()), piece_time_max);
      if (!more) return more.error();
      if (more->empty()) break;
      sealed += *more;
    }
    return open_backup_piece(sealed, of, place);
  }

  result<void> close(const backup_member& one) const {
    const auto answer = http_order_ok(access_, {"DELETE", path_of(one)}, closing_time_max);
    return answer ? result<void>{} : answer.error();
  }

  std::vector<backup_member> members;

private:
  [[nodiscard]] std::string path_of(const backup_member& one) const {
    return "/api/cluster/backups/" + id_ + '/' + percent_encoded(one.name);
  }

  result<void> on_all(const std::function<result<void>(backup_member&)>& step) {
    std::vector<std::future<result<void>>> steps;
    for (auto& one : members) {
      if (one.has_snapshot) steps.push_back(std::async(std::launch::async, step, std::ref(one)));
    }
    result<void> out;
    for (auto& one : steps) {
      if (auto r = one.get(); !r && out) out = std::move(r);
    }
    return out;
  }

  const node_access& access_;
  std::string id_;
};

struct cluster_moment {
  std::unique_ptr<node_snapshots> snapshots;
  copied_definitions definitions{};
  backup_plan plan{};
  std::chrono::milliseconds spread{0};
  bool may_get_better = false;
};

// They come from a later snapshot of the node that knows most, so they have every queue to which any message is on its way.
result<copied_definitions> newest_definitions(const node_access& access,
                                              const std::vector<backup_member>& members) {
  const auto newest = std::max_element(members.begin(), members.end(), [](const auto& a, const auto& b) {
    return std::pair{a.has_snapshot, a.schema_index} < std::pair{b.has_snapshot, b.schema_index};
  });
  if (newest == members.end() || !newest->has_snapshot) return refused("no node of the cluster responds");
  node_snapshots later{access, {*newest}};
  if (auto r = later.take(); !r) return r.error();
  copied_definitions out;
  std::string place;
  do {
    auto piece = later.fetch(*newest, definitions_part, place);
    if (!piece) return piece.error();
    if (auto r = out.add(piece->data); !r) return r.error();
    place = std::move(piece->next);
  } while (!place.empty());
  return out;
}

// False: the answer of /api/cluster says that most of the group's voters are down.
bool may_elect(const boost::json::value& cluster, group_id group) {
  int balance = 0, voters = 0;
  for (const auto& one : items_at(cluster, "groups")) {
    if (number_at(one, "id") != group.value) continue;
    for (const auto& replica : items_at(one, "replicas")) {
      if (part(replica, "votes") != true) continue;
      ++voters;
      balance += part(replica, "running") == true ? 1 : -1;
    }
  }
  return voters == 0 || balance > 0;
}

// No parcel passes between nodes or groups from before the first snapshot until after the last. So a receiver has nothing that its
// sender has not sent yet, and a sender has forgotten nothing that its receiver lacks.
result<cluster_moment> take_moment(const node_access& access) {
  const auto cluster = http_get_json(access, "/api/cluster");
  if (!cluster) return cluster.error();
  std::vector<backup_member> members;
  bool is_any_slow = false;
  for (const auto& one : items_at(*cluster, "nodes")) {
    // A standby leads no group, and is the home of nothing.
    if (part(one, "standby") == true) continue;
    members.push_back({text_at(one, "name"), {number_at(one, "number")}, part(one, "answers") == true});
    is_any_slow = is_any_slow || part(one, "running") != part(one, "answers");
  }
  cluster_moment out{std::make_unique<node_snapshots>(access, std::move(members))};
  if (auto r = out.snapshots->order_all("PUT", ""); !r) return r.error();
  const auto begin = backup_clock::now();
  if (auto r = out.snapshots->take(); !r) return r.error();
  out.spread = std::chrono::ceil<std::chrono::milliseconds>(backup_clock::now() - begin);
  if (auto r = out.snapshots->order_all("POST", "/release"); !r) return r.error();

  auto definitions = newest_definitions(access, out.snapshots->members);
  if (!definitions) return definitions.error();
  out.definitions = std::move(*definitions);
  auto plan = plan_backup(out.snapshots->members, out.definitions);
  if (!plan) return plan.error();
  out.plan = std::move(*plan);
  if (part(*cluster, "majority") != true)
    out.plan.gaps.emplace_back(
        "the queried node cannot reach a majority, and may lack the latest definitions");
  const auto& leaderless = out.plan.leaderless;
  out.may_get_better = (is_any_slow && !out.plan.gaps.empty()) ||
                       std::any_of(leaderless.begin(), leaderless.end(),
                                   [&](group_id group) { return may_elect(*cluster, group); });
  return out;
}

result<cluster_moment> best_moment(const node_access& access) {
  const auto give_up_at = backup_clock::now() + moment_wait_max;
  for (;; std::this_thread::sleep_for(moment_interval)) {
    auto tried = take_moment(access);
    if ((tried && !tried->may_get_better) || backup_clock::now() >= give_up_at) return tried;
  }
}

// These would not get better by waiting.
result<void> check_asker(const node_access& access) {
  const auto who = http_get_json(access, "/api/whoami");
  if (!who) return who.error();
  const auto& tags = items_at(*who, "tags");
  if (std::find(tags.begin(), tags.end(), "administrator") == tags.end())
    return refused("a backup contains all messages and users, so it needs an administrator: use --user");
  const auto cluster = http_get_json(access, "/api/cluster");
  if (!cluster) return cluster.error();
  const auto overview = http_get_json(access, "/api/overview");
  if (!overview) return overview.error();
  for (const auto& one : items_at(*cluster, "nodes")) {
    if (part(one, "standby") == true && text_at(one, "name") == text_at(*overview, "node"))
      return refused("the node at " + access.url + " is a standby: set --url to a node of the main site");
  }
  if (part(*cluster, "clustered") == true) return {};
  return refused("the node at " + access.url +
                 " is standalone: back it up on its machine with `posthorn backup DATA_DIR TARGET`");
}

// The nodes take turns, so that none waits long enough to close its snapshot.
result<void> fetch_all(cluster_moment& from, merged_store& into, std::uint64_t rate_max,
                       const std::function<void(std::uint64_t)>& on_progress) {
  auto& members = from.snapshots->members;
  std::vector<std::string> places(members.size());
  const auto begin = backup_clock::now();
  std::uint64_t total = 0;
  for (bool has_more = true; std::exchange(has_more, false);) {
    for (std::size_t i = 0; i < members.size(); ++i) {
      auto& parts = from.plan.parts[i];
      if (parts.empty()) continue;
      has_more = true;
      auto piece = from.snapshots->fetch(members[i], parts.back(), places[i]);
      if (!piece) return with_context("the backup was interrupted; run it again: ", piece.error());
      total += piece->data.size();
      if (auto r = into.add(members[i].number, members[i].clock_ahead, parts.back(), std::move(piece->data));
          !r)
        return r;
      places[i] = std::move(piece->next);
      if (places[i].empty()) parts.pop_back();
      if (parts.empty() && from.snapshots->close(members[i])) members[i].has_snapshot = false;
      on_progress(total);
      if (rate_max == 0) continue;
      const std::chrono::duration<double> earliest{static_cast<double>(total) /
                                                   static_cast<double>(rate_max)};
      std::this_thread::sleep_until(begin + std::chrono::duration_cast<std::chrono::nanoseconds>(earliest));
    }
  }
  return {};
}

error refusal_of_gaps(const std::vector<std::string>& gaps) {
  std::string text = "the backup would be incomplete: ";
  for (const auto& one : gaps) text += one + "; ";
  return refused(text + "start the nodes that are down, or skip their data with --partial");
}

result<void> mark_as_complete(std::vector<access_record>& records) {
  access_registry access;
  for (const auto& one : records) {
    if (!one.name.starts_with(record_kind::node) && !one.name.starts_with(record_kind::group)) continue;
    if (auto r = access.replace(one.name, one.text); !r) return r;
  }
  access_registry::touched touched;
  if (auto r = access.on(mark_complete_backup{}, touched); !r) return r.error();
  std::erase_if(records, [&touched](const auto& one) { return touched.contains(one.name); });
  for (const auto& name : touched) records.push_back({name, access.record(name)});
  return {};
}

result<cluster_copy> try_cluster_backup(const cluster_backup_request& request,
                                        const std::function<void(std::uint64_t)>& on_progress) {
  const auto merged = merged_store::begin(request.to / "copying");
  if (!merged) return merged.error();
  auto moment = best_moment(request.access);
  if (!moment) return moment.error();
  if (!moment->plan.gaps.empty() && !request.takes_gaps) return refusal_of_gaps(moment->plan.gaps);
  const auto& members = moment->snapshots->members;
  cluster_copy out{static_cast<std::size_t>(std::count_if(members.begin(), members.end(),
                                                          [](const auto& one) { return one.has_snapshot; })),
                   moment->plan.group_count, 0, moment->spread, moment->plan.gaps};
  if (moment->plan.gaps.empty()) {
    if (auto r = mark_as_complete(moment->definitions.access); !r) return r.error();
  }
  (*merged)->expect(moment->definitions);
  if (auto r = fetch_all(*moment, **merged, request.rate_max, on_progress); !r) return r.error();
  out.message_count = (*merged)->message_count();
  if (auto r = request.on_fetched ? request.on_fetched(out) : result<void>{}; !r) return r.error();
  if (auto r = (*merged)->finish(moment->definitions, request.to); !r) return r.error();
  return out;
}

}  // namespace

// Another replica's snapshot may be at another index, so the whole backup begins again after damage.
result<cluster_copy> back_up_cluster(const cluster_backup_request& request,
                                     const std::function<void(std::uint64_t)>& on_progress) {
  constexpr std::size_t attempts_max = 8;
  if (auto r = check_asker(request.access); !r) return r.error();
  for (std::set<std::string> failures;;) {
    auto made = try_cluster_backup(request, on_progress);
    if (made || made.error().detail != error_detail::damaged_replica) return made;
    if (!failures.insert(made.error().text).second || failures.size() == attempts_max) return made;
  }
}

}  // namespace posthorn
