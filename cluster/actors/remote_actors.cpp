#include "cluster/actors/remote_actors.hpp"

#include "access/group_record.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "cluster/actors/actor_requests.hpp"
#include "cluster/actors/crash_exchange.hpp"
#include "cluster/actors/hosted_children.hpp"
#include "cluster/actors/kind_leaders.hpp"
#include "cluster/actors/remote_children.hpp"
#include "cluster/actors/remote_watches.hpp"
#include "cluster/actors/singleton_orders.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/forgetting.hpp"
#include "durable/kinds/retried_read.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <stdexcept>
#include <utility>

namespace posthorn::cluster {

namespace {

struct placed_path {
  explicit placed_path(std::string_view given) : path{given} {
    const auto colon = given.find(":/");
    if (given.starts_with('/') || colon == std::string_view::npos) return;
    node = given.substr(0, colon);
    path = given.substr(colon + 1);
  }

  std::string node;  // empty: it names none
  std::string path;
};

class linked_actors final : public remote_actors {
public:
  linked_actors(links& way, const schema_group& group, journal_groups& groups, broker& running)
      : network_{std::make_shared<actor_network>(way, running.context())},
        group_{group},
        bus_{running.bus()},
        own_name_{running.node_name()},
        watches_{network_, bus_},
        children_{network_},
        guests_{network_, running.tree()},
        questions_{network_},
        leaders_{network_, groups},
        singletons_{
            network_,
            groups,
            guests_,
            {.on_runs = [this](std::uint64_t id, const caf::actor& actor,
                               std::uint64_t fence) { wanted_.on_runs(id, actor, fence); },
             .on_ended = [this](std::uint64_t id, const caf::error& reason) { wanted_.end(id, reason); },
             .on_candidate = [this](const std::string& kind) { leaders_.add_singleton(kind); }}},
        wanted_{network_, singletons_} {}

  void stop() override {
    auto closing = std::make_shared<std::promise<void>>();
    const auto closed = closing->get_future();
    const bool is_posted = network_->post(
        [this, done = std::move(closing)] {
          is_stopped_ = true;
          leaders_.close();
          singletons_.close();
          watches_.close();
          while (!by_number_.empty()) on_down(by_number_.begin()->first);
          done->set_value();
        },
        /*is_last=*/true);
    if (!is_posted) return;
    closed.wait();
    guests_.shut_down();
    questions_.shut_down();
  }

  void share_crashes() { exchange_crash_records(network_, network_->node.actors->crashes()); }

  void share(const plain_actors* own) override { network_->share(own); }

  result<void> offer_fenced(const std::string& name, fenced_starter starter) override {
    auto offered = guests_.offer(name, std::move(starter));
    network_->post([this] { singletons_.look(); });
    return offered;
  }

  result<void> prepare_singleton(const std::string& name) override {
    constexpr std::size_t name_size_max = 200;
    if (name.empty() || name.size() > name_size_max || path_part(name) != name) {
      return refused("'" + name + "' cannot be the name of a singleton: use 1 to " +
                     std::to_string(name_size_max) + " bytes without '/', '%' or spaces");
    }
    return network_->node.actors->add_empty_shard(kind_of_singleton(name));
  }

  caf::actor start_child(child_order order) override {
    if (order.node.empty()) return wanted_.start(std::move(order));
    if (order.node != own_name_) return children_.start(std::move(order));
    const auto starter = guests_.starter(order.starter);
    if (!starter)
      throw std::invalid_argument{"this node offers no starter '" + order.starter + "': offer it first"};
    auto running = starter(network_->node.system);
    if (running) order.on_started(running);
    return running;
  }

  result<actor_reference> find(std::string_view path) override {
    const placed_path place{path};
    if (place.node.empty() || place.node == own_name_) {
      auto own = network_->find_own(place.path);
      if (own || !place.node.empty()) return own;
    }
    auto nodes = other_members();
    if (!place.node.empty()) {
      if (std::find(nodes.begin(), nodes.end(), place.node) == nodes.end())
        return error{errc::unreachable,
                     "the cluster has no node '" + place.node + "'; see `posthorn cluster status`"};
      nodes = {place.node};
    }
    std::string advice = "see `posthorn actors tree /user`";
    for (const auto& node : nodes) {
      // Frames keep their order, so that the entry has its actor when the answer is there.
      auto entry = watches_.follow(node, place.path);
      const auto found = questions_.has_path(node, place.path);
      if (!found) advice = found.error().text;
      if (found && *found) return reference_to(std::move(entry));
    }
    return error{errc::unreachable,
                 "no actor of the cluster was found at '" + std::string{path} + "'; " + advice};
  }

  subscription watch(event_filter filter, event_bus::callback tell) override {
    const placed_path place{filter.below};
    filter.below = place.path;
    if (place.node == own_name_) return bus_.subscribe(std::move(filter), std::move(tell));
    return watches_.watch(place.node, filter, std::move(tell));
  }

  result<std::optional<actor_state>> state(std::string_view name) override {
    auto found = despite_elections<actor_state>([&] {
      const auto other = if_other(network_->node.actors->home_of_kind(name));
      return other ? questions_.state(*other, std::string{name}) : led_state(network_->node, name);
    });
    if (!found) return found.error();
    return std::optional{std::move(*found)};
  }

  void search_runs(const std::string& node, const std::string& query,
                   const std::function<void(result<std::string>)>& done) override {
    questions_.search_runs(node, query, done);
  }

  result<std::vector<std::string>> select(const actor_selection& which) override {
    const auto& prefix = which.prefix;
    const auto of_one_kind = [&](const std::string& begin) {
      auto part = which;
      part.prefix = begin;
      return despite_elections<std::vector<std::string>>([&] { return names_at_leaders(part); });
    };
    if (prefix.find('/') != std::string_view::npos || !which.index.empty())
      return of_one_kind(std::string{prefix});
    std::vector<std::string> all;
    for (const auto& kind : all_kinds()) {
      if (!kind.starts_with(prefix)) continue;
      const auto more = of_one_kind(kind + '/');
      if (!more) return more.error();
      all.insert(all.end(), more->begin(), more->end());
    }
    std::sort(all.begin(), all.end());
    all.resize(std::min(all.size(), which.count_max));
    return all;
  }

  result<std::vector<history_event>> history(std::string_view name, std::uint64_t from,
                                             std::size_t count_max) override {
    return despite_elections<std::vector<history_event>>([&]() -> result<std::vector<history_event>> {
      const auto other = if_other(network_->node.actors->home_of_kind(name));
      if (!other) return led_history(network_->node, name, from, count_max);
      return questions_.history(*other, std::string{name}, from, count_max);
    });
  }

  result<std::vector<std::string>> forget(const std::vector<std::string>& names) override {
    auto& node = network_->node;
    std::vector<std::string> forgotten;
    std::set<std::string> open{names.begin(), names.end()};
    return despite_elections<std::vector<std::string>>([&]() -> result<std::vector<std::string>> {
      std::map<std::optional<std::string>, std::vector<std::string>> leaders;
      for (const auto& name : open) leaders[if_other(node.actors->home_of_kind(name))].push_back(name);
      for (const auto& [other, its] : leaders) {
        const auto some = other ? questions_.forget(*other, its) : forget_actors(node, its);
        if (!some) return some.error();
        forgotten.insert(forgotten.end(), some->begin(), some->end());
        for (const auto& name : its) open.erase(name);
      }
      return forgotten;
    });
  }

  // --- on the cluster's thread ---

  // The links keep this object as long as their thread runs.
  void follow_kinds(journal_groups& groups) {
    groups.listen(
        {.on_begun = [this](group_id group, std::uint64_t epoch) { leaders_.on_lead_begun(group, epoch); },
         .on_ended = [this](group_id group) { leaders_.on_lead_ended(group); }});
    groups.listen(
        {.on_begun = [this](group_id group, std::uint64_t epoch) { singletons_.on_lead_begun(group, epoch); },
         .on_lease = [this](group_id group) { singletons_.on_lease(group); },
         .on_ended = [this](group_id group) { singletons_.on_lead_ended(group); }});
    network_->node.actors->on_kinds_added(
        [this, network = network_] { network->post([this] { leaders_.on_own_kinds(); }); });
    network_->node.actors->on_newer_state(
        [this, network = network_](group_id group, const std::string& kind, std::uint64_t version) {
          network->post([this, group, kind, version] { leaders_.on_newer_state(group, kind, version); });
        });
    leaders_.on_own_kinds();
  }

  void on_up(node_number node) {
    if (is_stopped_) return;
    const auto members = group_.members();
    const auto* who = members->find(node);
    if (who == nullptr) return network_->way.drop(node, "it is not a member");
    // A new store may have taken over the name.
    if (const auto* before = network_->session_with(who->name)) on_down(before->peer());
    const auto session = std::make_shared<actor_session>(network_, node, who->name);
    by_number_[node] = network_->sessions[who->name] = session;
    watches_.on_up(*session);
    children_.on_up(*session);
    leaders_.on_up(*session);
    wanted_.on_up(*session);
  }

  void on_down(node_number node) {
    const auto gone = by_number_.extract(node);
    if (gone.empty()) return;
    auto& session = *gone.mapped();
    network_->sessions.erase(session.name());
    session.end();
    watches_.on_down(session);
    children_.on_down(session);
    guests_.on_down(session);
    questions_.on_down(session);
    leaders_.on_down(session);
    singletons_.on_down(session);
  }

  void on_room(node_number node) {
    if (const auto found = by_number_.find(node); found != by_number_.end()) found->second->on_room();
  }

  void on_frame(node_number node, const frame& what) {
    const auto found = by_number_.find(node);
    if (found == by_number_.end()) return;
    const auto read = read_frame<wire::PlainFrame>(
        what, [&](wire::PlainFrame::Reader in) { dispatch(*found->second, in); });
    if (!read) network_->way.drop(node, read.error().text);
  }

private:
  void dispatch(actor_session& from, wire::PlainFrame::Reader in) {
    using kind = wire::PlainFrame;
    const auto id = in.getId();
    switch (in.which()) {
      case kind::MESSAGE: return from.on_message(id, in.getMessage());
      case kind::EXIT: return from.on_exit(id, in.getExit());
      case kind::ENDED: return from.on_ended(id, read_exit_reason(in.getEnded()));
      case kind::RELEASE: return from.on_release(id, in.getRelease());
      case kind::FOLLOW: return watches_.on_follow(from, id, text_of(in.getFollow()));
      case kind::STANDS: return watches_.on_stands(from, id, in.getStands());
      case kind::UNFOLLOW: return watches_.on_unfollow(from, id, text_of(in.getUnfollow()));
      case kind::WATCH: return watches_.on_watch(from, id, in.getWatch());
      case kind::EVENT: return watches_.on_event(from, id, in.getEvent());
      case kind::UNWATCH: return watches_.on_unwatch(from, id);
      case kind::START_CHILD: return guests_.on_start(from, id, in.getStartChild());
      case kind::CHILD_STARTED: return children_.on_started(from, id, in.getChildStarted());
      case kind::CHILD_NOT_STARTED: return children_.on_ended(id, read_exit_reason(in.getChildNotStarted()));
      case kind::STOP_CHILD: return guests_.on_stop(from, id, read_exit_reason(in.getStopChild()));
      case kind::ASK_PATH: return questions_.on_ask_path(from, id, text_of(in.getAskPath()));
      case kind::ASK_STATE: return questions_.on_ask_state(from, id, text_of(in.getAskState()));
      case kind::ASK_NAMES: return questions_.on_ask_names(from, id, in.getAskNames());
      case kind::ASK_HISTORY: return questions_.on_ask_history(from, id, in.getAskHistory());
      case kind::ASK_FORGET: return questions_.on_ask_forget(from, id, in.getAskForget());
      case kind::ASK_RUNS: return questions_.on_ask_runs(from, id, text_of(in.getAskRuns()));
      case kind::ANSWER: return questions_.on_answer(id, in.getAnswer());
      case kind::WANT_SINGLETON: return singletons_.on_want({&from, id}, text_of(in.getWantSingleton()));
      case kind::SINGLETON_RUNS:
        return wanted_.on_runs(id, from.borrow(in.getSingletonRuns().getActor()),
                               in.getSingletonRuns().getFence());
      case kind::SINGLETON_ENDED: return wanted_.end(id, read_exit_reason(in.getSingletonEnded()));
      case kind::DROP_SINGLETON: return singletons_.on_drop({&from, id});
      case kind::KINDS: return leaders_.on_kinds(from, in);
    }
    network_->way.drop(from.peer(), "it has sent a frame about actors that this version does not know");
  }

  // The names stand in the order in which the nodes have joined.
  [[nodiscard]] std::vector<std::string> other_members() const {
    const auto members = group_.members();
    std::vector<std::string> out;
    for (const auto& one : members->members) {
      if (one.number != members->self && !one.is_standby) out.push_back(one.name);
    }
    return out;
  }

  [[nodiscard]] std::set<std::string> all_kinds() const {
    const auto access = network_->node.access->snapshot();
    const auto members = group_.members();
    std::set<std::string> out;
    for (const auto& group : access->groups()) out.insert(group->kinds.begin(), group->kinds.end());
    for (const auto& one : members->members) {
      for (auto& kind : access->kinds_without_group(one.number)) out.insert(std::move(kind));
    }
    return out;
  }

  // The prefix names one kind. Each node that leads some of its shards is asked once.
  [[nodiscard]] result<std::vector<std::string>> names_at_leaders(const actor_selection& which) {
    const auto& prefix = which.prefix;
    const auto& node = network_->node;
    const auto access = node.access->snapshot();
    std::map<std::optional<std::string>, std::vector<group_id>> leaders;
    if (const auto* placed = access->placement_of(kind_in_name(prefix));
        placed != nullptr && placed->is_sharded()) {
      for (const auto& [first, shard] : placed->groups)
        leaders[if_other(node.groups->leader_of(shard))].push_back(shard);
    } else {
      leaders.try_emplace(if_other(node.actors->home_of_kind(prefix)));
    }
    std::vector<std::string> all;
    for (const auto& [other, shards] : leaders) {
      const auto some = other ? questions_.names(*other, which, shards) : led_names(node, which, shards);
      if (!some) return some.error();
      const auto before = std::exchange(all, {});
      std::set_union(before.begin(), before.end(), some->begin(), some->end(), std::back_inserter(all));
      all.resize(std::min(all.size(), which.count_max));
    }
    return all;
  }

  // Retries a read at a leader for the time that an election may take.
  template <class T, class Read>
  [[nodiscard]] static result<T> despite_elections(const Read& read) {
    result<T> found = retry_while_unreachable(read);
    if (found || found.error().code != errc::unreachable) return found;
    return error{errc::unreachable, found.error().text + ", or see `posthorn cluster status`"};
  }

  // Returns the node's name, unless it is this node or none.
  [[nodiscard]] std::optional<std::string> if_other(std::optional<node_number> home) const {
    const auto members = group_.members();
    const auto* who = home && *home != members->self ? members->find(*home) : nullptr;
    return who == nullptr ? std::nullopt : std::optional{who->name};
  }

  const std::shared_ptr<actor_network> network_;
  const schema_group& group_;
  event_bus& bus_;
  const std::string own_name_;
  remote_watches watches_;
  remote_children children_;
  hosted_children guests_;
  actor_requests questions_;
  kind_leaders leaders_;
  singleton_host singletons_;
  singleton_orders wanted_;

  // These belong to the cluster's thread.
  std::map<node_number, std::shared_ptr<actor_session>> by_number_;
  bool is_stopped_ = false;
};

}  // namespace

std::shared_ptr<remote_actors> remote_actors::start(links& way, const schema_group& group,
                                                    journal_groups& groups, broker& running) {
  auto made = std::make_shared<linked_actors>(way, group, groups, running);
  way.post([&way, &groups, made] {
    made->follow_kinds(groups);
    made->share_crashes();
    way.listen(topic::actors,
               {.on_frame = [made](node_number node, frame what) { made->on_frame(node, what); },
                .on_up = [made](node_number node) { made->on_up(node); },
                .on_down = [made](node_number node) { made->on_down(node); },
                .on_room = [made](node_number node) { made->on_room(node); }});
  });
  return made;
}

}  // namespace posthorn::cluster
