// The nodes to which the simulator's workers connect: a standalone node, or a cluster of three.
#pragma once

#include "cluster/simulator/program_cluster.hpp"

namespace worker_storm {

using namespace std::chrono_literals;
using posthorn::cluster::simulated::dice;
using posthorn::cluster::simulated::ms;
using kind_ptr = std::shared_ptr<const posthorn::actor_kind>;

struct site_settings {
  std::uint64_t seed = 1;
  std::string defect{};
  bool is_traced = false;
};

class site {
public:
  // It is valid until time passes.
  struct node_view {
    posthorn::broker& node;
    posthorn::client& calls;
    unsigned starts;  // tells the processes of one place apart
  };

  virtual ~site() = default;
  [[nodiscard]] virtual std::size_t size() const = 0;
  // Returns nullopt while the node is down or paused.
  [[nodiscard]] virtual std::optional<node_view> at(std::size_t place) = 0;
  [[nodiscard]] virtual ms time() const = 0;
  [[nodiscard]] virtual std::uint64_t hash() const = 0;
  virtual void pass(ms span) = 0;
  // May begin a fault.
  virtual void disturb(dice& chance) = 0;
  virtual void end_faults() = 0;
};

class standalone_site final : public site, posthorn::raw_test_node {
public:
  standalone_site(const site_settings& settings, const kind_ptr& kind)
      : raw_test_node{{.seed = settings.seed,
                       .log =
                           [is_traced = settings.is_traced](auto, const std::string& line) {
                             if (is_traced) std::fprintf(stderr, "%s\n", line.c_str());
                           },
                       .defects = {.in_workflows = settings.defect}}} {
    add(kind);
    at_start([this](posthorn::broker&) { ++starts_; });
  }

  std::size_t size() const override { return 1; }
  std::optional<node_view> at(std::size_t) override { return node_view{broker(), client(), starts_}; }
  ms time() const override { return ms{now()} - posthorn::cluster::simulated::year_2030; }
  std::uint64_t hash() const override { return fingerprint(); }
  void pass(ms span) override {
    advance(span);
    if (has_crashed()) crash_and_restart(100ms);
  }
  void disturb(dice& chance) override {
    if (chance.one_in(500)) fail_at(posthorn::fault_points[chance.below(std::size(posthorn::fault_points))]);
  }
  void end_faults() override { fail_at(posthorn::fault_points[0], 0); }

private:
  unsigned starts_ = 0;
};

class cluster_site final : public site {
public:
  cluster_site(const site_settings& settings, const kind_ptr& kind)
      : nodes_{{.seed = settings.seed, .trace = settings.is_traced}} {
    for (std::size_t place = 0; place < starts_.size(); ++place)
      nodes_.all.at(place).node->context().faults.in_workflows = settings.defect;
    nodes_.all.on_ready = [this, defect = settings.defect, host = nodes_.all.on_ready](auto& ready) {
      ++starts_.at(ready.place);
      ready.node->context().faults.in_workflows = defect;
      host(ready);
    };
    nodes_.add([kind](int) { return posthorn::program_parts{{kind}}; });
  }

  std::size_t size() const override { return starts_.size(); }
  std::optional<node_view> at(std::size_t place) override {
    if (!nodes_.is_up(place)) return std::nullopt;
    nodes_.all.at(place).set_clock();
    return node_view{*nodes_.all.at(place).node, *nodes_.client_at(place), starts_.at(place)};
  }
  ms time() const override { return nodes_.all.time.now; }
  std::uint64_t hash() const override { return nodes_.all.time.fingerprint; }
  void pass(ms span) override { nodes_.run_for(span); }
  void disturb(dice& chance) override {
    if (!nodes_.faults) nodes_.faults.emplace(nodes_.all, [this](std::size_t place) { nodes_.start(place); });
    if (chance.one_in(100)) nodes_.faults->plan();
  }
  void end_faults() override {
    nodes_.faults.reset();
    nodes_.repair();
  }

private:
  std::array<unsigned, 3> starts_{};
  posthorn::cluster::simulated::program_cluster nodes_;
};

}  // namespace worker_storm
