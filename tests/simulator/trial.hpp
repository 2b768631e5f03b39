// A cluster with its queues, a client on each node, and the ledger. A history begins it, does harm, and finishes it.
#pragma once

#include "tests/simulator/client.hpp"
#include "tests/simulator/fake_file_system.hpp"

namespace posthorn::cluster::simulated {

[[nodiscard]] put_policy mirroring(target which);
// Keeps the classic queues whose names begin with "plain", and "full", on one node, unless another policy matches them.
[[nodiscard]] put_policy keeping_on_one_node();

class trial {
public:
  trial(std::uint64_t seed, std::size_t node_count);
  ~trial();
  trial(const trial&) = delete;
  trial& operator=(const trial&) = delete;

  world all;
  ledger book{all};
  bool is_under_load = false;  // the clients act by chance, now and then

  // Gives the promise that was broken, with its details. Empty: none was.
  std::string outcome_of(const std::function<void(trial&)>& history);

  // Forms the cluster and declares everything.
  void begin();
  // The clients do much within a few milliseconds.
  void rush();
  // Mends everything, empties the queues, and checks what only the end can show.
  void finish();

  [[nodiscard]] node_client& client(std::size_t place) const { return *present_[place]; }
  void await(const char* promise, ms limit, const std::function<bool()>& is_done);
  void administrate(std::size_t place, access_command command);
  void hand_over(group_id group, std::optional<std::size_t> to);

private:
  void connect(process& to);
  void tick();
  void act(std::size_t place);
  [[nodiscard]] std::string what_is_left() const;
  [[nodiscard]] bool are_stores_equal() const;

  fake_file_system file_system_{all};
  std::deque<node_client> clients_;
  std::vector<node_client*> present_;  // by place
  bool has_begun_ = false;
};

// The seed chooses one fault.
void harm(trial& run, bool may_wipe);
// The seed chooses the limits, one fault whose pause is measured, and then faults on top of each other.
void storm(trial& run);

}  // namespace posthorn::cluster::simulated
