// Nodes with the real journal groups and their log, on simulated time, links, disks and stores, in one thread. The test plays
// the schema. The seed decides everything, and a step that breaks an invariant throws.
#pragma once

#include "cluster/consensus/peer_message.hpp"
#include "cluster/groups/group_parts.hpp"
#include "cluster/simulator/folder.hpp"
#include "tests/cluster/injected_exceptions.hpp"
#include "tests/cluster/printed_errors.hpp"
#include "tests/cluster/simulated_store.hpp"

#include <set>

namespace posthorn::cluster::simulated {

using ms = std::chrono::milliseconds;
using task = std::function<void()>;

class group_world {
public:
  static constexpr group_id first{1};
  struct process;

  struct host {
    std::size_t place = 0;
    member self{};
    std::shared_ptr<folder> files = std::make_shared<folder>();
    store_disk disk{};
    std::size_t sync_time_max = 2;
    std::shared_ptr<roster> members{};
    std::shared_ptr<process> running{};
    ms send_delay{0};  // of each frame
  };

  // One run of a node's process. It is also that node's links.
  struct process final : links, std::enable_shared_from_this<process> {
    process(group_world& around, host& on) : all(around), home(on), store(*this, on.disk) {}

    void post(task work) override { after(ms{0}, std::move(work)); }
    void after(ms delay, task work) override {
      all.at(delay, [weak = weak_from_this(), then = std::move(work)] {
        if (const auto still = weak.lock()) still->frozen ? still->frozen->push_back(then) : then();
      });
    }
    ms now() const override { return all.now; }
    void listen(topic which, listener given) override { told[which] = std::move(given); }
    bool is_up(node_number node) const override { return sessions.contains(node); }
    bool has_room(node_number to, topic) const override { return is_up(to); }
    void send(node_number to, topic which, frame what) override {
      all.carry(*this, to, which, std::move(what));
    }
    void drop(node_number, const std::string& reason) override { demand(false, reason.c_str()); }
    void contain_exception(const std::string&) override { rethrow_unless_injected(); }
    // The groups use none of these.
    void listen_to_peers(peer_listener) override {}
    void dial(std::vector<std::string>) override {}
    void send_to_peer(store_id, frame) override {}
    void set_members(cluster_id, std::vector<numbered_store>) override {}
    void serve() override {}
    std::vector<link_figures> figures() const override { return {}; }

    struct session {
      std::weak_ptr<process> with;
      std::map<topic, std::deque<std::pair<ms, frame>>> coming{};  // with the earliest arrival of each
    };
    struct lead {
      std::uint64_t epoch = 0;
      std::deque<std::string> submitted{};
    };

    group_world& all;
    host& home;
    memory_store store;
    std::shared_ptr<cluster_directory> directory;
    std::map<topic, listener> told;
    std::map<node_number, session> sessions;
    std::deque<std::pair<directory_write, std::vector<task>>> writes;  // the first is being written
    std::optional<std::vector<task>> frozen;
    std::unique_ptr<journal_groups> groups;
    std::map<group_id, lead> leads;
    std::string last_carried;
  };

  struct group_history {
    key_values adopted;
    std::map<std::uint64_t, std::string> committed;
    std::map<std::uint64_t, ms> lease_ends;        // by epoch
    std::map<std::uint64_t, node_number> leaders;  // by term

    [[nodiscard]] key_values up_to(std::uint64_t index) const {
      auto values = adopted;
      for (auto one = committed.begin(); one != committed.upper_bound(index); ++one)
        apply_change(values, one->second);
      return values;
    }
  };

  dice chance;
  ms now{1000};
  std::deque<host> hosts;
  std::vector<group_definition> definitions;
  std::map<group_id, group_history> histories;
  std::set<std::pair<std::size_t, std::size_t>> cuts;  // nothing passes from the first to the second
  std::size_t confirmed_count = 0, frame_count = 0;
  ms load_interval{0};  // unless it is 0, each lead gets a change so often
  logger trace;

  // Everything is tiny, so that a short run has many pieces, files and copies.
  group_world(std::uint64_t seed, std::size_t count, std::string defect = {}, bool slows_when_quiet = false)
      : chance{seed}, settings_{500, 4000, 30'000, std::move(defect), {}, slows_when_quiet} {
    while (hosts.size() < count) join();
    keep_loading();
    run_for(ms{1});
  }

  // A node reads these when it starts.
  group_settings& settings() noexcept { return settings_; }
  process& operator[](std::size_t place) { return *hosts.at(place).running; }
  void at(ms delay, task work) { events_.emplace(now + delay, std::move(work)); }

  // It returns false if the time is over first.
  bool run_until(ms limit, const std::function<bool()>& is_done) {
    const auto end = now + limit;
    for (std::size_t steps = 0; !is_done(); ++steps) {
      if (events_.begin()->first > end) {
        now = end;
        return false;
      }
      demand(steps < 2'000'000, "time goes on");
      auto event = events_.extract(events_.begin());
      now = event.key();
      event.mapped()();
    }
    return true;
  }
  void run_for(ms time) {
    run_until(time, [] { return false; });
  }

  // --- the schema ---

  void found(const std::vector<std::size_t>& founders, unsigned size = 3, bool adopts = false) {
    definitions.push_back({{definitions.size() + 1}, hosts[founders.front()].self.number, size, {}, adopts});
    for (const auto place : founders) definitions.back().founders.push_back(hosts[place].self.store);
    for (auto& one : hosts) {
      if (auto* node = one.running.get())
        node->after(chance.up_to(3), [this, node] { node->groups->define(definitions); });
    }
  }

  void join(bool keeps_queues = true, bool is_standby = false) {
    hosts.push_back({hosts.size()});
    hosts.back().self.keeps_queues = keeps_queues;
    hosts.back().self.is_standby = is_standby;
    admit(hosts.back());
  }

  void forget(std::size_t place) {
    kill(place);
    removed_.push_back(std::exchange(hosts[place].self.store, {}));
    tell_roster();
  }

  void wipe(std::size_t place) {
    forget(place);
    hosts[place].files = std::make_shared<folder>();
    hosts[place].disk = {};
    admit(hosts[place]);
  }

  // --- processes and links ---

  void start(std::size_t place) {
    auto& home = hosts[place];
    if (home.running || home.self.store == store_id{}) return;
    say(place, "starts");
    home.running = std::make_shared<process>(*this, home);
    auto& node = *home.running;
    node.directory = cluster_directory::open(home.files, {"mq", home.self.store, 7}, 32 * 1024).value();
    node.groups = make_journal_groups(
        {.network = node,
         .store = node.store,
         .members = [&home] { return home.members; },
         .directory = node.directory,
         .writer = [this, &node](directory_write what,
                                 task done) { write(node, std::move(what), std::move(done)); },
         .seed = chance.next(),
         .log = [this, place](severity, const std::string& line) { say(place, line); },
         .on_fatal = [](const std::string& why) { demand(false, why.c_str()); },
         .settings = settings_});
    watch(node);
    node.groups->define(definitions);
    node.groups->serve();
    for (const auto& other : hosts) renew_session(place, other.place);
  }

  // The write that is under way is lost, torn or whole.
  void kill(std::size_t place) {
    auto& home = hosts[place];
    if (!home.running) return;
    say(place, "is killed");
    home.files->chance = {chance.next()};
    home.files->power_lasts = static_cast<int>(chance.below(3)) - 1;
    if (!home.running->writes.empty())
      static_cast<void>(home.running->directory->write(home.running->writes.front().first));
    home.files->power_lasts.reset();
    home.running.reset();
    refuse_connections(place);
  }

  void refuse_connections(std::size_t place) {
    for (auto& one : hosts) {
      if (auto* node = one.running.get(); node != nullptr && one.place != place)
        node->after(ms{2} + chance.up_to(25),
                    [node, who = hosts[place].self.number] { node->told[topic::groups].on_refused(who); });
    }
  }

  void freeze(std::size_t place, ms time) {
    const auto& node = hosts[place].running;
    if (!node || node->frozen) return;
    say(place, "freezes");
    node->frozen.emplace();
    at(time, [weak = std::weak_ptr{node}] {
      const auto still = weak.lock();
      if (!still) return;
      const auto waiting = std::exchange(still->frozen, std::nullopt);
      for (const auto& work : *waiting) work();
    });
  }

  void isolate(std::size_t place) {
    say(place, "is cut off");
    for (const auto& other : hosts) cuts.insert({{place, other.place}, {other.place, place}});
  }

  // The frames that are on their way between the two are lost.
  void renew_session(std::size_t one, std::size_t other) {
    if (one == other || !hosts[one].running || !hosts[other].running) return;
    for (const auto& [here, there] : {std::pair{one, other}, std::pair{other, one}}) {
      auto* node = hosts[here].running.get();
      const auto who = hosts[there].self.number;
      node->sessions[who] = {hosts[there].running};
      node->post([node, who] {
        node->told[topic::groups].on_down(who);
        node->told[topic::groups].on_up(who);
      });
    }
  }

  void connect(std::size_t one, std::size_t other) {
    cuts.erase({one, other});
    cuts.erase({other, one});
    renew_session(one, other);
  }

  // --- clients ---

  bool submit(std::size_t place, std::size_t size, group_id group = first) {
    auto& node = (*this)[place];
    if (node.frozen || !node.groups->can_submit(group)) return false;
    auto change = std::to_string(chance.below(40)) + "=";
    while (change.size() < size) change += std::to_string(chance.next());
    node.leads.at(group).submitted.push_back(change);
    node.groups->submit(group, std::move(change));
    return true;
  }

  [[nodiscard]] bool has_lease(std::size_t place, group_id group = first) const {
    return hosts[place].running && hosts[place].running->groups->lease_end(group) > now;
  }
  [[nodiscard]] std::optional<std::size_t> leader(group_id group = first) const {
    for (const auto& one : hosts) {
      if (has_lease(one.place, group)) return one.place;
    }
    return std::nullopt;
  }
  bool another_leads_within(std::size_t former, ms limit) {
    return run_until(limit, [this, former] { return leader().value_or(former) != former; });
  }

  // Gives the places of the voters if these have all that is committed, and no other node has anything.
  [[nodiscard]] std::set<std::size_t> calm_voters(group_id group = first) {
    const auto place = leader(group);
    if (!place) return {};
    const auto figures = (*this)[*place].groups->figures().at(group.value - 1);
    const auto last = histories[group].committed.rbegin()->first;
    std::set<std::size_t> voters;
    for (auto& one : hosts) {
      if (!one.running) continue;
      const bool votes =
          std::any_of(figures.replicas.begin(), figures.replicas.end(), [&one](const auto& its) {
            return its.node == one.self.number && its.votes && its.lag == 0 && !its.gets_copy;
          });
      if (one.disk.groups[group].index != (votes ? last : 0)) return {};
      if (votes) voters.insert(one.place);
    }
    if (voters.size() != figures.replicas.size() || figures.committed != last) return {};
    const auto values = histories[group].up_to(last);
    for (const auto voter : voters)
      demand(hosts[voter].disk.groups[group].values == values,
             "stores that carried out the same entries are equal");
    return voters;
  }
  bool calms(std::size_t voter_count, group_id group = first) {
    load_interval = {};
    for (int round = 0; round < 100; ++round) {
      run_for(ms{200});
      if (calm_voters(group).size() == voter_count) return true;
    }
    return false;
  }

  void say(std::size_t place, const std::string& what) const {
    if (trace)
      trace(severity::info, std::to_string(now.count()) + " mq" + std::to_string(place) + ": " + what);
  }

private:
  void admit(host& home) {
    home.self.number = {member_count_++};
    home.self.protocol = member_protocol;
    home.self.store = {chance.next() | 1U};
    tell_roster();
    start(home.place);
  }

  void tell_roster() {
    for (auto& one : hosts) {
      one.members = std::make_shared<roster>(roster{{1}, one.self.number, {}, {}, 0, removed_});
      for (const auto& other : hosts) {
        if (other.self.store != store_id{}) one.members->members.push_back(other.self);
      }
    }
  }

  void watch(process& node) {
    node.store.on_carried_out = [this, &node](group_id group, std::uint64_t index,
                                              const std::string& change) {
      demand(histories[group].committed.try_emplace(index, change).first->second == change,
             "entries at equal committed indices are equal");
      node.last_carried = change;
    };
    const auto on_begun = [this, &node](group_id group, std::uint64_t epoch) {
      demand(node.leads.try_emplace(group, process::lead{epoch}).second,
             "a lead ends before the next begins");
      demand(histories[group].lease_ends.try_emplace(epoch).second, "an epoch has one lead");
      demand(node.store.readable(group) == histories[group].up_to(epoch),
             "a lead begins with all that was committed");
    };
    const auto on_lease = [this, &node](group_id group) {
      const auto own = node.leads.at(group).epoch;
      for (const auto& [epoch, end] : histories[group].lease_ends)
        demand(epoch == own || end <= (epoch < own ? now : ms{0}), "no two leases at once");
      histories[group].lease_ends[own] = node.groups->lease_end(group);
    };
    const auto on_committed = [this, &node](group_id group) {
      auto& submitted = node.leads.at(group).submitted;
      demand(!submitted.empty() && submitted.front() == node.last_carried, "the oldest change is answered");
      submitted.pop_front();
      ++confirmed_count;
    };
    const auto on_ended = [this, &node](group_id group) {
      auto& end = histories[group].lease_ends[node.leads.at(group).epoch];
      end = std::min(end, now);
      node.leads.erase(group);
    };
    node.groups->listen({on_begun, on_lease, on_committed, {}, on_ended});
  }

  // A read under a lease sees all that an earlier read saw, on whichever node that was.
  void check_read(const process& node, group_id group) {
    const auto index = node.groups->applied_position(group).index;
    demand(std::exchange(last_reads_[group], index) <= index, "no read is stale");
  }

  void keep_loading() {
    at(load_interval != ms{0} ? load_interval : ms{20}, [this] { keep_loading(); });
    for (auto& one : hosts) {
      if (!one.running) continue;
      for (const auto& group : one.running->groups->figures()) {
        if (group.leader != one.self.number) continue;
        if (has_lease(one.place, group.id)) check_read(*one.running, group.id);
        demand(
            histories[group.id].leaders.try_emplace(group.term, *group.leader).first->second == *group.leader,
            "a term has one leader");
        if (load_interval == ms{0}) continue;
        const bool erases = one.running->groups->is_full(group.id) || chance.one_in(4);
        submit(one.place, erases ? 0 : chance.below(chance.one_in(10) ? 5000 : 300), group.id);
      }
    }
  }

  void write(process& node, directory_write what, task done) {
    if (node.writes.size() < 2) node.writes.emplace_back();
    node.writes.back().first.add(std::move(what));
    node.writes.back().second.push_back(std::move(done));
    if (node.writes.size() == 1) sync_later(node, ms{0});
  }

  void sync_later(process& node, ms pause) {
    node.after(pause + chance.up_to(node.home.sync_time_max), [this, &node] {
      if (!node.directory->write(node.writes.front().first)) return sync_later(node, ms{200});
      for (auto& done : node.writes.front().second) node.post(std::move(done));
      node.writes.pop_front();
      if (!node.writes.empty()) sync_later(node, ms{0});
    });
  }

  // A session keeps its frames over a cut. They arrive with the first one that is sent afterwards.
  void carry(process& from, node_number to, topic which, frame what) {
    const auto receiver = from.is_up(to) ? from.sessions[to].with.lock() : nullptr;
    if (!receiver) return;
    ++frame_count;
    const auto sender = from.home.self.number;
    receiver->sessions[sender].coming[which].emplace_back(now + from.home.send_delay, std::move(what));
    receiver->after(from.home.send_delay + chance.up_to(1),
                    [this, node = receiver.get(), sender, place = from.home.place] {
                      if (cuts.contains({place, node->home.place})) return;
                      for (auto& [lane, frames] : node->sessions[sender].coming) {
                        for (; !frames.empty() && frames.front().first <= now; frames.pop_front())
                          node->told[lane].on_frame(sender, std::move(frames.front().second));
                      }
                    });
  }

  group_settings settings_;
  std::multimap<ms, task> events_;
  std::vector<store_id> removed_;
  std::map<group_id, std::uint64_t> last_reads_;
  std::uint64_t member_count_ = 0;
};

}  // namespace posthorn::cluster::simulated
