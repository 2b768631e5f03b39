// The links of simulated nodes keep the contract of cluster/links/links.hpp, and use all the freedom that it leaves: frames are
// late, the two lanes overtake each other, a cut holds frames back, and a session's end loses them.
#pragma once

#include "cluster/links/tcp_links.hpp"
#include "cluster/simulator/timeline.hpp"

#include <array>
#include <deque>
#include <set>

namespace posthorn::cluster::simulated {

class node_links;

struct network {
  timeline& time;
  std::vector<node_links*> nodes;                        // by place; null: no process listens there
  std::set<std::pair<std::size_t, std::size_t>> cuts{};  // nothing passes from the first to the second
  bool cuts_refuse = false;                              // a cut looks like a process that is gone
  std::set<std::size_t> without_power{};                 // such a machine does not even refuse
  std::map<std::pair<std::size_t, std::size_t>, ms> connects_at{};  // no new session between these two before
  std::size_t delay_max = 1, window_size = 1 << 20;
  // One frame in so many holds up its lane, as a lost packet does. A frame of the schema's Raft is lost or repeated as often.
  std::size_t mishap_odds = 0;
  // A fixed scenario steers elections by this.
  std::function<void(std::size_t from, std::size_t to, frame&)> on_groups_frame{};
  // Each frame between these two takes this much longer. The lower place comes first.
  std::map<std::pair<std::size_t, std::size_t>, ms> delays{};

  [[nodiscard]] ms delay_between(std::size_t one, std::size_t other) const {
    const auto found = delays.find(std::minmax(one, other));
    return found != delays.end() ? found->second : 0ms;
  }

  [[nodiscard]] bool passes(std::size_t one, std::size_t other) const {
    return cuts.empty() || (!cuts.contains({one, other}) && !cuts.contains({other, one}));
  }
  void review_soon() const;
};

class node_links final : public tcp_links {
public:
  node_links(network& all, std::size_t place, node_identity self, ms down_after);
  ~node_links() override;

  bool is_frozen = false;

  // The thread has work at this time of the timeline, and `step` does one piece of it.
  [[nodiscard]] ms next_work() const;
  void step();
  void review(ms passed);
  void end_session(std::size_t with);
  [[nodiscard]] bool is_up_with(std::size_t place) const;

  [[nodiscard]] const node_identity& self() const noexcept override { return self_; }
  void start() override;
  // The process ends without a word, and some of what it has sent still arrives.
  void stop() override;
  void post(task work) override;
  void after(ms delay, task work) override;
  [[nodiscard]] ms now() const override { return all_.time.now + booted_before_; }
  void listen_to_peers(peer_listener told) override { peers_ = std::move(told); }
  void dial(std::vector<std::string> addresses) override;
  void send_to_peer(store_id to, frame what) override;
  void set_members(cluster_id cluster, std::vector<numbered_store> members) override;
  void listen(topic which, listener told) override { listeners_[which] = std::move(told); }
  void serve() override;
  [[nodiscard]] bool is_up(node_number node) const override { return up_.contains(node); }
  void send(node_number to, topic which, frame what) override;
  [[nodiscard]] bool has_room(node_number to, topic which) const override;
  void drop(node_number node, const std::string& reason) override;
  [[nodiscard]] std::vector<link_figures> figures() const override;

private:
  enum class service : std::uint8_t { not_yet, given, withdrawn };
  struct packet {
    std::optional<topic> about{};  // nothing: it is for the peer's listener, or a notice
    frame what{};
    service notice = service::not_yet;
    ms arrival{0};
    std::size_t size = 0;
  };
  struct lane {
    std::deque<packet> packets;
    std::size_t size = 0;
    bool is_full = false;
  };
  using lanes = std::array<lane, 2>;
  struct session {
    std::shared_ptr<lanes> in{}, out{};  // null: there is no session
    node_identity peer{};
    service ours = service::not_yet, theirs = service::not_yet;
    node_number number{};
    bool is_up = false, is_dial_told = false;
    ms silence{0};
  };

  [[nodiscard]] node_links* other_end(std::size_t place) const;
  void beat();
  void connect(node_links& other);
  void review_service(std::size_t with);
  void tell(std::function<void(node_number)> listener::*event, node_number about);
  void carry(std::size_t to, bool by_bulk, packet what);
  void receive(std::size_t from, bool by_bulk);
  void on_room(std::size_t to, bool by_bulk);
  [[nodiscard]] bool has_mishap() const;

  network& all_;
  const std::size_t place_;
  node_identity self_;
  const ms down_after_, booted_before_;
  std::deque<task> posted_;
  std::multimap<ms, task> timers_;
  std::vector<session> sessions_;  // by the other node's place
  std::map<node_number, std::size_t> up_;
  std::vector<std::string> dialed_;
  std::vector<numbered_store> members_;
  peer_listener peers_;
  std::map<topic, listener> listeners_;
  bool is_serving_ = false, is_stopped_ = false;
};

}  // namespace posthorn::cluster::simulated
