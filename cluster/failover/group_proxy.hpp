// The client side of the path to the mailboxes of one journal group. It keeps publishes and requests until
// they are confirmed or get a reply, and resends them in order to each new leader to which it attaches. It
// rejects them when no leader can be expected.
//
// Limits    the publish budget, the requests of a connection and the credit of consumers bound what is kept.
// Threads   the cluster's. It has a timer only while something is pending.
#pragma once

#include "broker/interfaces/other_nodes.hpp"
#include "cluster/failover/group_holders.hpp"
#include "cluster/failover/kept_publishes.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class group_proxy {
public:
  group_proxy(failover_transport& way, group_id group)
      : way_{way}, group_{group}, lead_{way, group}, holders_{way, lead_} {}

  // Call `send_gathered` after one or more calls of `forward`.
  void forward(proxied_message& message);
  void send_gathered();
  void on(node_number from, traffic& come);
  void on_up();
  void on_down(node_number node);
  // Asks at once whether the final answers are committed. Returns true if waiting longer cannot make anything
  // more durable.
  [[nodiscard]] bool finish();

  // The group was split or recovered. Call `succeed` on each successor, then `hand_over` on the old proxy, and
  // then `resume` on each successor. `is_starting` is true if its first leader may take a while.
  void succeed(const group_proxy& earlier, bool is_starting);
  void hand_over(const std::function<group_proxy&(const queue_port&)>& successor_for);
  void resume();

private:
  using port_ptr = std::shared_ptr<queue_port>;

  struct sender {
    connection_actor client;
    port_ptr to;
    std::chrono::milliseconds since{0};
    publish_budget::share excess{};
  };
  struct open_request {
    connection_actor client;
    request_token token = 0;  // the client's own
    port_ptr to;
    call_message what;
    bool is_in_doubt = false;  // it waits for acks that may have had no effect
  };

  template <class Message>
  void take(const port_ptr& to, Message& message);
  void take(const port_ptr& to, publish_batch& message);
  void take(const port_ptr& to, arrived& message);
  void take(const port_ptr& to, answer_held& message) { holders_.answer(to, std::move(message)); }
  void take(const port_ptr& to, release_holders& message) { holders_.release(to, std::move(message)); }
  void ask(request_token token, open_request request);
  void send(const kept_publishes<sender>::run& run);
  void send_open();
  void refuse_outdated();
  void ask_for_commits();

  void on_holder_set(holder_set told);
  void on_news(traffic& come);
  void share_doubt(const reply& told);
  void on_settled(const std::vector<settlement>& all);
  void on_reply(reply told, std::uint64_t rank = 0);
  void detach();

  void on_tick();
  [[nodiscard]] std::optional<node_number> only_voter() const;
  [[nodiscard]] bool has_majority() const;
  [[nodiscard]] bool has_leader() const;
  [[nodiscard]] bool refuses() const;
  [[nodiscard]] bool awaits_split() const;
  void refuse_open();
  [[nodiscard]] refusal why_refused(const queue_port& to) const;

  failover_transport& way_;
  const group_id group_;
  attachment lead_;
  group_holders holders_;
  kept_publishes<sender> publishes_;
  std::map<request_token, open_request> requests_;  // tokens and publish numbers come from one counter
  std::vector<client_news> unpermitted_;  // arrived after their delivery lease expired; wait for the next one

  // Time is counted in ticks, so that a node that was paused does not mistake the pause for silence of the
  // other nodes.
  bool is_ticking_ = false;
  std::uint64_t tick_count_ = 0, ticks_without_majority_ = 0, ticks_without_leader_ = 0;
  std::chrono::milliseconds next_warning_{0};
  bool is_starting_ = false;  // the group is a new successor, and has had no leader yet
};

}  // namespace posthorn::cluster
