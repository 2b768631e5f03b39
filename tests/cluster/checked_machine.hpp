// A state machine that only checks what the schema's group promises to it.
#pragma once

#include "cluster/consensus/log_block.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "tests/cluster/raft_invariants.hpp"

#include <set>

namespace posthorn::cluster::simulated {

// All machines of a cluster share this.
struct history {
  struct proposed {
    store_id store{};
    std::uint64_t incarnation = 0, checksum = 0;
  };
  std::vector<proposed> proposals;       // a change begins with its place here
  std::vector<std::uint64_t> values{0};  // by index
  std::map<node_number, member> members;
  std::map<node_number, std::optional<node_number>> successors;  // has every member that was removed
  std::map<node_number, std::size_t> next_proposal;
  std::size_t applied_count = 0, restored_count = 0, unanswered_count = 0;
  std::size_t snapshot_size = 700;
};

class checked_machine final : public state_machine {
public:
  std::uint64_t index = 0;
  bool is_current = false;
  std::map<std::uint64_t, std::size_t> open_tickets;

  explicit checked_machine(history& shared) : all_(shared), index_at_start_(shared.values.size() - 1) {}

  void propose(schema_group& group, const node_identity& self, std::size_t size) {
    const auto place = all_.proposals.size();
    auto change = std::to_string(place) + " ";
    while (change.size() < size)
      change += std::to_string(change.size()) + change.substr(0, size - change.size());
    all_.proposals.push_back({self.store, self.incarnation, log_checksum(change, 0)});
    open_tickets[group.propose(std::move(change))] = place;
  }

  void apply(std::uint64_t at, std::string_view change, node_number from, std::uint64_t ticket) override {
    const auto place = std::stoul(std::string{change.substr(0, 20)});
    if (ticket != 0) {
      demand(open_tickets.contains(ticket) && open_tickets[ticket] == place,
             "a ticket comes back once, with its change");
      open_tickets.erase(ticket);
    }
    if (!advance(at, change)) return;
    const auto& asked = all_.proposals.at(place);
    demand(log_checksum(change, 0) == asked.checksum, "a change arrives as it was proposed");
    demand(all_.members.contains(from) && all_.members[from].store == asked.store,
           "a change is from its member");
    demand(all_.members[from].incarnation == asked.incarnation,
           "no change of an earlier incarnation follows a start");
    demand(place >= all_.next_proposal[from], "the changes of a node are applied once and in order");
    all_.next_proposal[from] = place + 1;
    ++all_.applied_count;
  }

  void on_started(std::uint64_t at, const member& who) override {
    if (!advance(at, who.name + who.address + std::to_string(who.number.value + who.store.value))) return;
    auto& known = all_.members[who.number];
    demand(!all_.successors.contains(who.number) && (known.incarnation == 0 || known.store == who.store),
           "no number is given twice");
    demand(known.incarnation < who.incarnation, "a start is counted once");
    known = who;
  }

  void on_removed(std::uint64_t at, node_number who, std::optional<node_number> successor) override {
    if (!advance(at, std::to_string(who.value))) return;
    demand(!successor || all_.members.at(*successor).name == all_.members.at(who).name,
           "a successor has the old name");
    demand(all_.members.erase(who) == 1, "only members are removed");
    all_.successors[who] = successor;
  }

  [[nodiscard]] std::string snapshot() const override {
    return std::string(all_.snapshot_size, ' ') + std::to_string(value_);
  }

  result<void> restore(std::uint64_t at, std::string_view from) override {
    demand(at >= index, "a machine never goes back");
    if (index > 0) ++all_.restored_count;
    index = at;
    value_ = all_.values.at(at);
    demand(from == snapshot(), "a snapshot has the value of its index");
    return {};
  }

  void on_current() override {
    demand(!is_current && index > index_at_start_, "a node is current once, with all from before its start");
    is_current = true;
  }

  void on_unanswered(std::uint64_t ticket, const error&) override {
    demand(open_tickets.erase(ticket) == 1, "a ticket comes back once");
    ++all_.unanswered_count;
  }

private:
  // It returns whether this machine is the first to get so far.
  bool advance(std::uint64_t at, std::string_view event) {
    demand(at == ++index, "indices have no gap");
    value_ = log_checksum(event, value_);
    const bool is_first = at == all_.values.size();
    if (is_first) all_.values.push_back(value_);
    demand(all_.values[at] == value_, "machines that carried out the same entries are equal");
    return is_first;
  }

  history& all_;
  std::uint64_t index_at_start_, value_ = 0;
};

}  // namespace posthorn::cluster::simulated
