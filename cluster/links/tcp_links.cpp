#include "cluster/links/tcp_links.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "base/processors.hpp"
#include "base/readable_text.hpp"
#include "cluster/links/dialer.hpp"
#include "cluster/links/link.capnp.h"
#include "cluster/links/link_listener.hpp"
#include "cluster/links/peers.hpp"
#include "cluster/links/tunnels.hpp"

#include <pthread.h>
#include <boost/asio/ip/host_name.hpp>

#include <algorithm>
#include <atomic>
#include <future>
#include <random>

namespace posthorn::cluster {
namespace linking {
namespace {

using namespace std::chrono_literals;

// The channels between these two are the topics, and that of the tunnels.
constexpr std::uint8_t peer_channel = 0, notice_channel = 255;
constexpr unsigned all_lanes = (1U << lane_count) - 1;
// A node that stops gives up on its bulk after the first, and on everything after the second.
constexpr auto stop_bulk_time = 400ms, stop_time_max = 480ms;

std::size_t lane_of(topic which) { return is_bulk(which) ? bulk_lane : small_lane; }

// The sender repeats the frames of these topics, or its request times out, so the receiver may skip one.
bool tolerates_loss(topic which) {
  return which == topic::status || which == topic::management || which == topic::groups ||
         which == topic::copies || which == topic::standby || which == topic::clocks || which == topic::keys;
}

std::map<topic, std::uint64_t> frames_by_topic(const peer& receiver) {
  std::map<topic, std::uint64_t> out;
  for (std::size_t channel = 0; channel < receiver.frames_sent.size(); ++channel) {
    if (const auto count = receiver.frames_sent[channel]; count != 0)
      out[static_cast<topic>(channel)] = count;
  }
  return out;
}

std::uint64_t draw_process() {
  std::random_device chance;
  return std::uint64_t{chance()} << 32U | chance() | 1U;
}

// Each connection uses one thread at a time, and each peer has two connections. On two cores, link threads cost a
// tenth more CPU time and gain nothing.
std::unique_ptr<boost::asio::thread_pool> start_link_threads(unsigned count) {
  if (const auto cores = processors_at_hand(); count == 0 && cores >= 4) count = std::min(cores / 2, 8U);
  if (count == 0) return nullptr;
  // A thread inherits the name of the one that starts it.
  const auto start = [count] {
    ::pthread_setname_np(::pthread_self(), "cluster-link");
    return std::make_unique<boost::asio::thread_pool>(count);
  };
  return std::async(std::launch::async, start).get();
}

// Adds to the sessions of `peers` what members need: numbers, topics, and the agreement that both sides serve.
class member_links final : public tcp_links {
public:
  member_links(credentials proof, node_identity self, std::chrono::milliseconds down_after, const logger& log)
      : self_{std::move(self), draw_process()},
        down_after_{down_after},
        beat_interval_{down_after >= 20 * quiet_tick ? quiet_tick : std::max(down_after / 25, 2ms)},
        log_{log},
        peers_{self_,
               down_after,
               log,
               {[this](peer& with) { on_begun(with); },
                [this](store_id store, const peer::session_state& last) { on_ended(store, last); },
                [this](peer& from, addressed_frame& what) { on_frame(from, what); },
                [this](peer& to, std::size_t index) { on_room(to, index); },
                [this](peer& with) { on_connections_changed(with); },
                [this](const node_identity& who) { on_mismatch(who); },
                [this](const std::string& consequence) { contain_exception(consequence); }}},
        context_{std::move(proof), peers_},
        door_{loop_, context_, log},
        dialer_{loop_,
                context_,
                self_.node,
                log,
                {[this](store_id store, std::size_t index) { return peers_.lacks_connection(store, index); },
                 [this](const std::string& address, const result<store_id>& outcome) {
                   if (peer_listener_.on_dialed && !is_stopping_) peer_listener_.on_dialed(address, outcome);
                 },
                 [this](store_id store) { on_refused(store); }}} {}
  ~member_links() override { member_links::stop(); }

  result<void> listen_at(const cluster_settings& settings) {
    const auto at = parse_address(settings.listen);
    if (!at) return refused("--cluster: " + at.error().text);
    auto told = settings.advertise.empty() ? at : parse_address(settings.advertise);
    if (!told) return refused("--cluster-advertise: " + told.error().text);
    const auto port = door_.listen(*at);
    if (!port) return port.error();
    if (told->is_any()) told->host = boost::asio::ip::host_name();
    if (told->port == 0) told->port = *port;
    self_.node.address = told->text();
    link_thread_count_ = settings.link_threads;
    relays_ = settings.relays;
    return {};
  }

  const node_identity& self() const noexcept override { return self_.node; }

  std::int64_t certificate_expires_at() const noexcept override { return certificate_expires_at_; }

  // Each connection holds a reference to the OpenSSL context that it began with.
  result<void> reload_certificates(const cluster_settings& settings) override {
    auto loaded = credentials::load(settings, [](severity, const std::string&) {});
    if (!loaded) return loaded.error();
    if (!loaded->distrust.empty()) return refused(loaded->distrust);
    certificate_expires_at_ = loaded->expires_at;
    loop_.post([this, proof = std::move(*loaded)] { context_.proof = proof; });
    return {};
  }

  void start() override {
    context_.link_threads = start_link_threads(link_thread_count_);
    beat(time_since_boot());
    loop_.start([this] { on_work_lost(); });
  }

  void stop() override {
    const std::lock_guard lock{stop_mutex_};
    loop_.post([this] { take_leave(); });
    loop_.join();
    if (context_.link_threads) context_.link_threads->join();
    door_.close();
    dialer_.close();
  }

  void post(std::function<void()> work) override { loop_.post(std::move(work)); }
  void after(std::chrono::milliseconds delay, std::function<void()> work) override {
    loop_.after(delay, std::move(work));
  }
  void at_next(std::chrono::milliseconds interval, std::function<void()> work) override {
    loop_.at_next(interval, std::move(work));
  }
  std::chrono::milliseconds now() const override {
    return std::chrono::duration_cast<std::chrono::milliseconds>(time_since_boot());
  }

  void listen_to_peers(peer_listener told) override { peer_listener_ = std::move(told); }
  void dial(std::vector<std::string> addresses) override { dialer_.set_addresses(addresses); }

  void send_to_peer(store_id to, frame what) override {
    auto* with = peers_.find(to);
    if (with != nullptr && with->shared.lane_at(small_lane).has_room())
      with->send(small_lane, {peer_channel, std::move(what)});
  }

  void set_members(cluster_id cluster, std::vector<numbered_store> members) override {
    members_ = std::move(members);
    if (self_.node.cluster != cluster) {
      self_.node.cluster = cluster;
      for_each_session([this](peer& with) { notify(with, small_lane); });
    }
    review_soon();
  }

  void listen(topic which, listener told) override { listeners_[which] = std::move(told); }

  void serve() override {
    is_serving_ = true;
    review_soon();
  }

  bool is_up(node_number node) const override { return up_.contains(node); }

  void send(node_number to, topic which, frame what) override {
    const auto found = up_.find(to);
    if (found == up_.end()) return;
    const auto channel = static_cast<std::uint8_t>(which);
    ++found->second->frames_sent[channel];
    found->second->send(lane_of(which), {channel, std::move(what)});
  }

  bool has_room(node_number to, topic which) const override {
    const auto found = up_.find(to);
    return found != up_.end() && found->second->shared.lane_at(lane_of(which)).has_room();
  }

  void drop(node_number node, const std::string& reason) override {
    if (const auto found = up_.find(node); found != up_.end()) drop_session(*found->second, reason);
  }

  void listen_to_failures(const failure_listener& told) override { failure_listener_ = told; }

  void contain_exception(const std::string& consequence) override {
    const auto line = consequence + " after an internal error: " + one_line(current_exception_text());
    if (failure_listener_.on_exception) return failure_listener_.on_exception(line);
    log_(severity::error, line);
  }

  std::vector<link_figures> figures() const override {
    std::vector<link_figures> out;
    for (const auto& [store, one] : peers_.all()) {
      if (!one.shared.is_open()) continue;
      const auto &small = one.shared.lane_at(small_lane), &bulk = one.shared.lane_at(bulk_lane);
      out.push_back({one.who.node,
                     one.now.connections[small_lane] != nullptr && one.now.connections[bulk_lane] != nullptr,
                     small.round_trip(), one.counted.sent, one.counted.received,
                     small.size_unacknowledged() + bulk.size_unacknowledged(), one.reconnects,
                     tunnels_.relay_to(store), frames_by_topic(one)});
    }
    return out;
  }

private:
  void for_each_session(const std::function<void(peer&)>& visit) {
    for (auto& [store, one] : peers_.all()) {
      if (one.shared.is_open()) visit(one);
    }
  }

  // No frame passes from now on, and the listeners hear of the end a moment later.
  void drop_session(peer& with, const std::string& reason) {
    if (with.now.is_up) up_.erase(*with.now.number);
    if (std::exchange(with.now.is_dropped, true)) return;
    loop_.post([this, &with, reason] {
      if (with.now.is_dropped) peers_.end_for_fault(with, reason);
    });
  }

  // Is called in a catch block. The end of a session makes both nodes discard or resend all that was under way.
  void on_work_lost() {
    contain_exception("this node restarts its cluster sessions and Raft groups");
    if (failure_listener_.on_work_lost) failure_listener_.on_work_lost();
    for_each_session([this](peer& with) { drop_session(with, "an internal error"); });
    quit_if_alone();
  }

  // Returns false if the listener has thrown. The other listeners still hear of the event then.
  template <class Listener, class... Arguments>
  bool tell(const Listener& told, const Arguments&... arguments) {
    try {
      if (told) told(arguments...);
      return true;
    } catch (...) {
      on_work_lost();
      return false;
    }
  }

  // Time in which this node did not run is not held against the others.
  void beat(std::chrono::microseconds before) {
    loop_.at_next(beat_interval_, [this, before] {
      const auto at = time_since_boot();
      const auto passed = std::min(at - before, 2 * beat_interval_);
      try {
        peers_.pass_time(passed);
        fault_site("timer.tick", "the links");
        dialer_.pass_time(passed, peers_.silence_max());
        door_.pass_time(passed, down_after_);
        if (relays_) tunnels_.pass_time(passed, members_);
      } catch (...) {
        contain_exception("a timer of the links is skipped once");
      }
      beat(at);
    });
  }

  void notify(peer& with, std::size_t lane_index, unsigned farewell = 0) {
    with.send(lane_index, {notice_channel, make_frame<wire::LinkNotice>([&](auto notice) {
                             notice.setCluster(self_.node.cluster.value);
                             notice.setService(static_cast<std::uint8_t>(with.now.ours));
                             notice.setFarewell(static_cast<std::uint8_t>(farewell));
                           })});
  }

  void review_soon() {
    loop_.post([this] { for_each_session([this](peer& with) { review(with); }); });
  }

  // Makes the node go up or down as the members and both sides' notices say.
  void review(peer& with) {
    auto& state = with.now;
    if (state.is_dropped) return;
    if (const auto matched = check_match(self_, with.who); !matched)
      return peers_.end(with, severity::warning, matched.error().text);
    std::optional<node_number> number;
    for (const auto& one : members_) {
      if (is_serving_ && one.store == with.who.node.store) number = one.number;
    }
    if (state.ours == service::not_yet && number) {
      state.ours = service::given;
      state.number = number;
      // On each lane, the notice comes before the first frame of a topic.
      notify(with, small_lane);
      notify(with, bulk_lane);
    } else if (state.ours == service::given && number != state.number) {
      // The session goes on, so that consensus can tell the node that it is no member any more.
      state.ours = service::withdrawn;
      notify(with, small_lane);
    }
    if (state.ours == service::withdrawn && number)
      return peers_.end(with, severity::info, "it has rejoined the cluster");
    const bool is_served = state.ours == service::given && state.theirs == service::given;
    if (std::exchange(state.is_up, is_served) == is_served) return;
    if (!is_served) return tell_down(*state.number);
    up_[*state.number] = &with;
    for (const auto& [which, told] : listeners_) tell(told.on_up, *state.number);
  }

  void tell_down(node_number node) {
    up_.erase(node);
    for (const auto& [which, told] : listeners_) {
      // Clients wait for what the listener releases here, so it gets a second attempt.
      if (!tell(told.on_down, node)) tell(told.on_down, node);
    }
  }

  void on_begun(peer& with) {
    notify(with, small_lane);
    if (peer_listener_.on_up) peer_listener_.on_up(with.who.node);
    review(with);
  }

  void on_ended(store_id store, const peer::session_state& last) {
    if (last.is_up) tell_down(*last.number);
    tell(peer_listener_.on_down, store);
    dialer_.look_soon();
    quit_if_alone();
  }

  void on_frame(peer& from, addressed_frame& what) {
    if (what.channel == notice_channel) return on_notice(from, what.content);
    if (what.channel == tunnels::channel && relays_) {
      if (const auto taken = tunnels_.on_frame(from, std::move(what.content)); !taken)
        peers_.end_for_fault(from, taken.error().text);
      return;
    }
    if (what.channel == peer_channel) {
      if (peer_listener_.on_frame) peer_listener_.on_frame(from.who.node.store, std::move(what.content));
      return;
    }
    const auto found = listeners_.find(static_cast<topic>(what.channel));
    if (!from.now.is_up || found == listeners_.end() || !found->second.on_frame) return;
    try {
      found->second.on_frame(*from.now.number, std::move(what.content));
    } catch (...) {
      // A part of the frame may have had its effect, so it is never handled again.
      if (tolerates_loss(found->first))
        return contain_exception("a frame from " + described(from.who.node) + " is skipped");
      // This listener also releases the frames of other nodes that have waited for the metadata.
      if (found->first == topic::schema) return on_work_lost();
      throw;
    }
  }

  // The notices of two lanes may overtake each other, so none takes back what another has said.
  void on_notice(peer& from, const frame& what) {
    const auto read = read_frame<wire::LinkNotice>(what, [&](auto notice) {
      if (notice.getCluster() != 0) from.who.node.cluster = {notice.getCluster()};
      from.now.theirs = std::max(from.now.theirs, static_cast<service>(notice.getService()));
      from.now.farewell |= notice.getFarewell();
    });
    if (!read) return peers_.end_for_fault(from, read.error().text);
    if (from.now.farewell == all_lanes) return peers_.end(from, severity::info, "it has stopped");
    review(from);
  }

  void on_room(peer& to, std::size_t lane_index) {
    for (const auto& [which, told] : listeners_) {
      if (to.now.is_up && !to.now.is_dropped && lane_of(which) == lane_index && told.on_room)
        told.on_room(*to.now.number);
    }
  }

  void on_refused(store_id store) {
    const auto* with = peers_.find(store);
    if (with == nullptr || !with->now.is_up || with->has_connection()) return;
    for (const auto& [which, told] : listeners_) tell(told.on_refused, *with->now.number);
  }

  void on_mismatch(const node_identity& who) {
    if (who.cluster == cluster_id{} || who.cluster == self_.node.cluster) return;
    for (const auto& one : members_) {
      for (const auto& [which, told] : listeners_) {
        if (one.store == who.store && told.on_parted) told.on_parted(one.number, who.address);
      }
    }
  }

  // The other node closes its connections when it has read the farewell on both.
  void on_connections_changed(peer& with) {
    if (is_stopping_ && !with.has_connection()) peers_.end(with, severity::debug, "this node is stopping");
    dialer_.look_soon();
  }

  void take_leave() {
    is_stopping_ = true;
    peers_.begin_no_more();
    for_each_session([this](peer& with) {
      notify(with, small_lane, 1U << small_lane);
      notify(with, bulk_lane, 1U << bulk_lane);
      on_connections_changed(with);
    });
    loop_.after(stop_bulk_time,
                [this] { for_each_session([this](peer& with) { notify(with, small_lane, all_lanes); }); });
    loop_.after(stop_time_max, [this] {
      for_each_session([this](peer& with) { peers_.end(with, severity::debug, "this node is stopping"); });
    });
    quit_if_alone();
  }

  void quit_if_alone() {
    const auto& all = peers_.all();
    if (is_stopping_ &&
        std::none_of(all.begin(), all.end(), [](const auto& one) { return one.second.shared.is_open(); }))
      loop_.quit();
  }

  hello self_;
  const std::chrono::microseconds down_after_, beat_interval_;
  logger log_;
  loop loop_;
  peers peers_;
  connection_context context_;
  link_listener door_;
  dialer dialer_;
  tunnels tunnels_{loop_, context_, peers_, self_};
  std::atomic<std::int64_t> certificate_expires_at_{context_.proof.expires_at};

  failure_listener failure_listener_;
  peer_listener peer_listener_;
  std::map<topic, listener> listeners_;
  std::vector<numbered_store> members_;
  std::map<node_number, peer*> up_;
  unsigned link_thread_count_ = 0;
  bool is_serving_ = false, is_stopping_ = false, relays_ = true;
  std::mutex stop_mutex_;
};

}  // namespace
}  // namespace linking

result<std::unique_ptr<tcp_links>> tcp_links::open(const cluster_settings& settings, node_identity self,
                                                   logger log) {
  if (!log) log = [](severity, const std::string&) {};
  if (settings.down_after.count() <= 0) return refused("--cluster-down-after must be greater than 0");
  for (const auto& address : settings.nodes) {
    if (const auto parsed = linking::parse_address(address); !parsed)
      return refused("--cluster-nodes: " + parsed.error().text);
  }
  auto proof = linking::credentials::load(settings, log);
  if (!proof) return proof.error();
  auto made =
      std::make_unique<linking::member_links>(std::move(*proof), std::move(self), settings.down_after, log);
  if (const auto listening = made->listen_at(settings); !listening) return listening.error();
  return std::unique_ptr<tcp_links>{std::move(made)};
}

}  // namespace posthorn::cluster
