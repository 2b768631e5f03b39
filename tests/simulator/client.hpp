// One connection to a simulated node. It talks to ports as the AMQP door does, and tells the ledger everything.
#pragma once

#include "gateway/core/withheld_deliveries.hpp"
#include "tests/simulator/ledger.hpp"

namespace posthorn::cluster::simulated {

class node_client {
public:
  node_client(timeline& time, ledger& book, process& on);
  node_client(const node_client&) = delete;
  node_client& operator=(const node_client&) = delete;

  // Its node is about to crash. The ledger may still look at its takers.
  void end();

  void declare(target which);
  // A refusal fails the history.
  void change_topology(decltype(topology_request::command) command);
  // Null: the node does not know the queue.
  [[nodiscard]] std::shared_ptr<queue_port> find(target which) const;
  void add_kind();

  void publish(target to, std::size_t count);
  // Nothing happens if it consumes there already.
  void consume_from(target which);
  void fetch_from(target which);
  // Answers one message, by chance.
  void answer_one();
  void acknowledge_all();
  // Closes the channel of one consumer, which it may cancel first.
  void leave_one();
  // Declares, fills or deletes a queue of which the ledger knows nothing.
  void use_passing_queue();

  [[nodiscard]] bool is_idle() const { return asked_.empty() && withheld_.empty(); }
  [[nodiscard]] sequence stream_position() const;

private:
  request_token ask(std::function<void(const reply&)> then);
  request_token ask_for(taker& who, std::function<void(const reply&)> then, ms since = ms::max());
  taker* open_taker(target which, bool fetches);
  taker& add_taker(target which, bool fetches);
  void answer(taker& by, sequence at, outcome how);
  void close(taker& who);
  void on_deliver(deliver& come);
  void take(const std::vector<delivery>& all, bool is_revoked);
  void on_settled(const settled& come);
  void on_reply(const reply& come);
  void on_cancelled(const consumer_cancelled& come);

  timeline& time_;
  ledger& book_;
  process& on_;
  const connection_id id_;
  connection_actor self_;                 // null: the node has crashed
  std::vector<std::uint64_t> published_;  // the ids of its messages; their numbers count from 1
  std::map<consumer_id, taker> takers_;
  std::map<request_token, std::function<void(const reply&)>> asked_;
  // The client got the oldest message then that it has answered since its last commit.
  std::map<group_id, ms> uncommitted_since_;
  request_token last_token_ = 0;
  gateway::withheld_deliveries withheld_;
};

}  // namespace posthorn::cluster::simulated
