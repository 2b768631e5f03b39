// Nodes with the real consensus, log, formation and membership, on simulated time, links and disks, in one thread. The seed
// decides everything. A step that breaks an invariant throws.
#pragma once

#include "cluster/consensus/schema_replica.hpp"
#include "cluster/simulator/folder.hpp"
#include "tests/cluster/checked_machine.hpp"
#include "tests/cluster/injected_exceptions.hpp"
#include "tests/cluster/printed_errors.hpp"

#include <algorithm>
#include <deque>

namespace posthorn::cluster::simulated {

using ms = std::chrono::milliseconds;
using task = std::function<void()>;

// The world around the nodes lies to them in one of these ways, to show that the invariants notice.
enum class defect {
  none,
  counted_before_written,
  elected_without_longest_log,
  promise_made_up,
  batch_renumbered
};

class world {
public:
  struct host;

  // One run of a node's process. It is also that node's links.
  struct process final : links, std::enable_shared_from_this<process> {
    process(world& around, host& on) : all(around), home(on), machine(around.record) {}

    void post(task work) override { after(ms{0}, std::move(work)); }
    void after(ms delay, task work) override { all.run_in(weak_from_this(), delay, std::move(work)); }
    [[nodiscard]] ms now() const override { return all.now - clock_lag; }
    void listen_to_peers(peer_listener given) override { told = std::move(given); }
    void dial(std::vector<std::string> addresses) override {
      dials.clear();
      for (auto& one : addresses) dials[one] = 0;
      all.at(all.chance.up_to(3), [around = &all] { around->review_sessions(); });
    }
    void send_to_peer(store_id to, frame what) override { all.carry(*this, to, std::move(what)); }
    void set_members(cluster_id id, std::vector<numbered_store>) override {
      if (all.cluster == cluster_id{}) all.cluster = id;
      demand(all.cluster == id, "exactly one cluster is founded");
    }
    void contain_exception(const std::string&) override {
      rethrow_unless_injected();
      ++all.contained_count;
      seen = {};
    }
    // The group uses none of these.
    void listen(topic, listener) override {}
    void serve() override {}
    [[nodiscard]] bool is_up(node_number) const override { return false; }
    void send(node_number, topic, frame) override {}
    [[nodiscard]] bool has_room(node_number, topic) const override { return false; }
    void drop(node_number, const std::string&) override {}
    [[nodiscard]] std::vector<link_figures> figures() const override { return {}; }

    struct disk_turn {
      directory_write what;
      std::vector<task> answers;
    };
    struct session {
      std::uint64_t id = 0;
      store_id store{};
      std::weak_ptr<process> with;
      ms last_arrival{0};
    };

    world& all;
    host& home;
    node_identity self;
    checked_machine machine;
    std::shared_ptr<cluster_directory> directory;
    peer_listener told;
    std::unique_ptr<schema_replica> replica;
    raft_invariants::cursor seen;
    std::map<std::string, std::uint64_t> dials;  // each address has the session of which the node was told
    std::map<std::size_t, session> sessions;     // by the place of the other host
    std::deque<disk_turn> disk;                  // the first is being written
    std::optional<std::vector<task>> frozen;     // has what waits until the process runs again
    ms clock_lag{0};
    std::optional<result<void>> membership;
    bool is_removed = false;
    std::string fatal;
  };

  struct host {
    std::size_t place = 0;
    std::string name, address;
    std::vector<std::string> list{};
    bool has_content = false;
    std::shared_ptr<folder> files = std::make_shared<folder>();
    std::size_t sync_time_max = 3;
    std::shared_ptr<process> running{};
  };

  dice chance;
  ms now{1000};
  history record;
  raft_invariants invariants;
  cluster_id cluster{};
  std::deque<host> hosts;
  std::set<std::pair<std::size_t, std::size_t>> cuts;  // nothing passes from the first to the second
  // One frame in so many is lost, as many are repeated, and as many are overtaken. With 0, none is.
  std::size_t mishap_odds = 0;
  std::size_t delay_max = 1;
  std::size_t contained_count = 0;
  defect lie = defect::none;
  bool expects_fatal = false;
  logger trace;
  // Everything is tiny, so that a short run has many snapshots, pieces and files.
  replica_settings settings{
      {.in_flight_max = 4, .unwritten_max = 24, .trailing_max = 3, .piece_size = 400}, 300, 16 * 1024};
  std::size_t file_size = 8 * 1024;

  // The first `listed_count` nodes are the list of all.
  world(std::uint64_t seed, std::size_t count, std::size_t listed_count) : chance{seed} {
    for (std::size_t i = 0; i < count; ++i)
      hosts.push_back({i, "mq" + std::to_string(i), "host" + std::to_string(i) + ":1"});
    for (auto& one : hosts) {
      for (std::size_t i = 0; i < listed_count; ++i) one.list.push_back(hosts[i].address);
    }
    keep_reviewing();
  }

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
      demand(steps < 5'000'000, "time goes on");
      auto event = events_.extract(events_.begin());
      now = event.key();
      event.mapped()();
    }
    return true;
  }
  void run_for(ms time) {
    run_until(time, [] { return false; });
  }

  result<void> start(std::size_t place) {
    auto& home = hosts[place];
    if (home.running) return {};
    home.files->chance = {chance.next()};
    auto opened =
        cluster_directory::open(home.files, {home.name, {chance.next() | 1U}, chance.next()}, file_size);
    home.files->power_lasts.reset();
    if (!opened) return opened.error();
    home.running = std::make_shared<process>(*this, home);
    auto& node = *home.running;
    node.directory = *opened;
    node.self = identity_of(**opened);
    node.self.address = home.address;
    say(home, "starts");
    node.replica = std::make_unique<schema_replica>(
        parts_of(node),
        [this, &node](directory_write what, task done) { write(node, std::move(what), std::move(done)); },
        chance.next(), settings);
    return {};
  }

  // The write that is under way is lost, torn or whole.
  void crash(std::size_t place) {
    auto& home = hosts[place];
    if (!home.running) return;
    say(home, "crashes");
    home.files->power_lasts = static_cast<int>(chance.below(4)) - 1;
    if (!home.running->disk.empty())
      static_cast<void>(home.running->directory->write(home.running->disk.front().what));
    home.files->power_lasts.reset();
    home.running.reset();
  }

  void wipe(std::size_t place) {
    crash(place);
    say(hosts[place], "is wiped");
    hosts[place].files = std::make_shared<folder>();
    hosts[place].has_content = false;
  }

  void freeze(process& node, ms time, bool does_clock_stop) {
    if (node.frozen) return;
    say(node.home, "freezes");
    node.frozen.emplace();
    at(time, [this, weak = node.weak_from_this(), lag = does_clock_stop ? time : ms{0}] {
      const auto still = weak.lock();
      if (!still) return;
      still->clock_lag += lag;
      const auto waiting = std::exchange(still->frozen, std::nullopt);
      for (const auto& work : *waiting) step(*still, work);
    });
  }

  void isolate(std::size_t place) {
    say(hosts[place], "is cut off");
    for (const auto& other : hosts) cuts.insert({{place, other.place}, {other.place, place}});
  }

  void propose(std::size_t place, std::size_t size = 0) {
    auto& node = (*this)[place];
    node.machine.propose(*node.replica, node.self, size);
  }

  [[nodiscard]] std::optional<std::size_t> leader() const {
    for (const auto& one : hosts) {
      const auto* group = one.running ? one.running->replica->group() : nullptr;
      if (group != nullptr && group->leads()) return one.place;
    }
    return std::nullopt;
  }

  // All that run follow one leader that runs, have carried out all of its log, and wait for nothing.
  [[nodiscard]] bool is_calm() const {
    const auto place = leader();
    if (!place) return false;
    const auto& leading = *hosts[*place].running->replica->group();
    return std::all_of(hosts.begin(), hosts.end(), [&leading](const host& one) {
      if (!one.running) return true;
      const auto* group = one.running->replica->group();
      return group != nullptr && one.running->machine.is_current &&
             one.running->machine.open_tickets.empty() && group->leader() == leading.leader() &&
             group->commit_index() == leading.last_index();
    });
  }
  bool calms_within(ms limit) {
    return run_until(limit, [this] { return is_calm(); });
  }

  void say(const host& who, const std::string& what) const {
    if (trace) trace(severity::info, std::to_string(now.count()) + " " + who.name + ": " + what);
  }

private:
  schema_group::parts parts_of(process& node) {
    return {.network = node,
            .machine = node.machine,
            .directory = node.directory,
            .self = node.self,
            .settings = {.nodes = node.home.list},
            .has_content = node.home.has_content,
            .log = [this, &node](severity, const std::string& line) { say(node.home, line); },
            .on_member =
                [&node](const result<void>& how) {
                  demand(!node.membership, "a node hears once whether it is a member");
                  node.membership = how;
                },
            .on_removed = [&node] { node.is_removed = true; },
            .on_fatal = [&node](const std::string& why) { node.fatal = why; }};
  }

  void step(process& node, const task& work) {
    if (node.frozen) return node.frozen->push_back(work);
    work();
    if (const auto* group = node.replica->group()) invariants.check(node.self.store, *group, node.seen);
    demand(node.fatal.empty() || expects_fatal, node.fatal.c_str());
  }

  void run_in(std::weak_ptr<process> node, ms delay, task work) {
    at(delay, [this, weak = std::move(node), then = std::move(work)] {
      if (const auto still = weak.lock()) step(*still, then);
    });
  }

  // --- disks ---

  void write(process& node, directory_write what, task done) {
    if (lie == defect::counted_before_written && node.machine.is_current)
      node.post(std::exchange(done, [] {}));
    if (node.disk.size() < 2) node.disk.emplace_back();
    node.disk.back().what.add(std::move(what));
    node.disk.back().answers.push_back(std::move(done));
    if (node.disk.size() == 1) sync_later(node, ms{0});
  }

  void sync_later(process& node, ms pause) {
    node.after(pause + chance.up_to(node.home.sync_time_max), [this, &node] {
      if (!node.directory->write(node.disk.front().what)) return sync_later(node, ms{200});
      for (auto& done : node.disk.front().answers) node.post(std::move(done));
      node.disk.pop_front();
      if (!node.disk.empty()) sync_later(node, ms{0});
    });
  }

  // --- links ---

  void keep_reviewing() {
    review_sessions();
    at(ms{100}, [this] { keep_reviewing(); });
  }

  void review_sessions() {
    for (auto& one : hosts) {
      for (auto& other : hosts) {
        if (one.running && &one != &other) review_session(*one.running, other);
      }
    }
  }

  static void end_session(process& node, std::size_t with) {
    if (const auto ended = node.sessions.extract(with))
      node.post([&node, store = ended.mapped().store] { node.told.on_down(store); });
  }

  void review_session(process& node, host& other) {
    const auto place = node.home.place;
    const bool is_passable = other.running && !other.running->frozen && !node.frozen &&
                             !cuts.contains({place, other.place}) && !cuts.contains({other.place, place});
    const auto known = node.sessions.find(other.place);
    if (!is_passable) {
      if (known == node.sessions.end() || !chance.one_in(20)) return;
      end_session(node, other.place);
      if (other.running) end_session(*other.running, place);
      return;
    }
    const auto dialed = node.dials.find(other.address);
    if (dialed == node.dials.end()) return;
    if (known == node.sessions.end() || known->second.with.expired()) {
      ++session_count_;
      begin_session(node, *other.running);
      begin_session(*other.running, node);
    }
    const auto& session = node.sessions[other.place];
    if (std::exchange(dialed->second, session.id) != session.id)
      node.post(
          [&node, address = other.address, store = session.store] { node.told.on_dialed(address, store); });
  }

  void begin_session(process& node, process& with) const {
    end_session(node, with.home.place);
    node.sessions[with.home.place] = {session_count_, with.self.store, with.weak_from_this()};
    node.post([&node, peer = with.self] { node.told.on_up(peer); });
  }

  frame falsified(const frame& what, store_id from, const process& to) {
    auto message = read_peer_message(what, from).value();
    auto* sent = std::get_if<group_note>(&message.what);
    if (lie == defect::elected_without_longest_log && sent != nullptr &&
        sent->note.what == raft_note::kind::ask_vote)
      sent->note.index_term = sent->note.term;
    if (auto* status = std::get_if<formation_status>(&message.what);
        status != nullptr && lie == defect::promise_made_up)
      *status = {.promised_to = to.self.store, .promised_round = to.self.incarnation << 32U};
    if (auto* batch = std::get_if<proposal_batch>(&message.what);
        batch != nullptr && lie == defect::batch_renumbered)
      batch->number = static_cast<std::uint64_t>(now.count());
    return to_frame(message);
  }

  void carry(process& from, store_id to, frame what) {
    const auto found = std::find_if(from.sessions.begin(), from.sessions.end(),
                                    [to](const auto& one) { return one.second.store == to; });
    const auto mishap = [this] { return mishap_odds != 0 && chance.one_in(mishap_odds); };
    if (found == from.sessions.end() || cuts.contains({from.home.place, found->first}) || mishap()) return;
    auto& session = found->second;
    const auto receiver = session.with.lock();
    if (!receiver) return;
    const auto sent = std::make_shared<frame>(
        lie == defect::none ? std::move(what) : falsified(what, from.self.store, *receiver));
    const task arrive = [node = receiver.get(), sent, place = from.home.place, id = session.id] {
      const auto still = node->sessions.find(place);
      if (still == node->sessions.end() || still->second.id != id) return;
      auto copy = kj::heapArray<capnp::word>(sent->head.size());
      std::copy(sent->head.asBytes().begin(), sent->head.asBytes().end(), copy.asBytes().begin());
      node->told.on_frame(still->second.store, {std::move(copy)});
    };
    session.last_arrival = std::max(session.last_arrival, now + chance.up_to(delay_max));
    receiver->after(session.last_arrival - now + (mishap() ? chance.up_to(300) : ms{0}), arrive);
    if (mishap()) receiver->after(chance.up_to(3000), arrive);
  }

  std::multimap<ms, task> events_;
  std::uint64_t session_count_ = 0;
};

}  // namespace posthorn::cluster::simulated
