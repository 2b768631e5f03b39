#include "tests/simulator/trial.hpp"

#include "persist/replicas/replicas.hpp"

namespace posthorn::cluster::simulated {

put_policy mirroring(target which) {
  const auto name = name_of(which);
  const field_table definition{{"ha-mode", field_value::of_string("all")}};
  return {{}, "/", {name, pattern::compile("^" + name + "$").value(), policy_target::all, 0, definition}};
}

put_policy keeping_on_one_node() {
  const field_table definition{{"ha-mode", field_value::of_string("exactly")},
                               {"ha-params", field_value::of_int(1)}};
  return {{},
          "/",
          {"one-replica", pattern::compile("^plain|^full$").value(), policy_target::all, -1, definition}};
}

trial::trial(std::uint64_t seed, std::size_t node_count) : all{seed, node_count}, present_(node_count) {
  all.on_ready = [this](process& node) { connect(node); };
  all.on_line = [this](log_severity how, const std::string& line) {
    if (how >= log_severity::warning && line.starts_with("actor /")) all.time.fail("no actor fails", line);
  };
  all.on_ending = [this](const process& node) {
    if (auto* one = std::exchange(present_[node.place], nullptr)) one->end();
  };
}

trial::~trial() {
  all.time.is_traced = false;
  for (std::size_t place = 0; place < present_.size(); ++place) all.crash(place);
}

std::string trial::outcome_of(const std::function<void(trial&)>& history) {
  try {
    history(*this);
  } catch (const std::exception& thrown) {
    all.time.fail("no node gives up", thrown.what());
  }
  return all.time.failure;
}

void trial::await(const char* promise, ms limit, const std::function<bool()>& is_done) {
  for (const auto begun = all.time.now; !is_done(); all.run_for(5ms + (all.time.now - begun) / 8)) {
    if (all.time.now - begun > limit) all.time.fail(promise, "the time is over");
  }
}

void trial::connect(process& to) {
  auto& made = clients_.emplace_back(all.time, book, to);
  present_[to.place] = &made;
  if (!has_begun_) return;
  // A new member that has crashed may come back without a majority, and so without the schema.
  if (!to.node->access()->home_of_kind("counter") || !made.find(target::plain)) {
    all.on_ending(to);
    return to.wires->after(200ms, [this, &to] { connect(to); });
  }
  made.add_kind();
}

void trial::administrate(std::size_t place, access_command command) {
  const auto is_done = std::make_shared<bool>(false);
  all.at(place).node->administrate(
      std::move(command), [is_done](const result<access_answer>& how) { *is_done = static_cast<bool>(how); });
  await("the schema can be changed", 10s, [&] { return *is_done; });
}

void trial::begin() {
  auto& chance = all.time.chance;
  const auto count = present_.size();
  await("a cluster forms", 20s, [this] {
    all.start_all();
    return all.is_whole();
  });
  administrate(0, mirroring(target::mirrored));
  administrate(0, keeping_on_one_node());
  const auto home = chance.below(count);
  administrate(home, claim_kind{"counter", all.at(home).node->context().number});
  for (std::size_t index = 0; index < target_names.size(); ++index) {
    const auto which = static_cast<target>(index);
    client(chance.below(count)).declare(which);
    await("a queue can be declared", 10s, [&] {
      return std::all_of(present_.begin(), present_.end(),
                         [which](const node_client* one) { return one->find(which) != nullptr; });
    });
    if (which == target::plain) continue;
    book.groups[which] = client(0).find(which)->group;
    all.time.say(name_of(which) + " is in group " + std::to_string(book.groups[which].value));
  }
  for (auto* one : present_) one->add_kind();
  await("the groups form", 10s, [this] { return all.is_whole(); });
  for (std::size_t place = 0; place < count; ++place) all.at(place).troubled_at = -1min;
  all.unquiet_at = all.disks_troubled_at = -1min;
  has_begun_ = true;
  tick();
}

void trial::tick() {
  book.watch();
  if (is_under_load && all.time.chance.one_in(3)) act(all.time.chance.below(present_.size()));
  for (auto& one : all.machines) one.is_blank = one.is_blank && !all.is_whole();
  all.after(25ms, [this] { tick(); });
}

void trial::act(std::size_t place) {
  auto& chance = all.time.chance;
  auto* one = present_[place];
  if (one == nullptr || !all.at(place).runs() || all.at(place).actors_stand_until > all.time.now) return;
  const auto which = static_cast<target>(chance.below(target_names.size()));
  const auto what = chance.below(21);
  if (what < 8) {
    one->publish(which == target::dead ? target::work : which, 1 + chance.below(3));
  } else if (what < 15) {
    for (auto left = 1 + chance.below(4); left != 0; --left) one->answer_one();
  } else if (what < 18) {
    one->consume_from(which);
  } else if (what == 18) {
    one->fetch_from(chance.one_in(2) ? target::work : target::bounded);
  } else if (what == 19) {
    one->use_passing_queue();
  } else {
    one->leave_one();
  }
}

void trial::rush() {
  for (auto left = all.time.chance.below(16); left != 0; --left) {
    act(all.time.chance.below(present_.size()));
    all.run_for(all.time.chance.up_to(1));
  }
}

void trial::hand_over(group_id group, std::optional<std::size_t> to) {
  auto* leader = all.leader_of(group);
  if (leader == nullptr) return;
  all.time.say("== " + name_at(leader->place) + " hands over group " + std::to_string(group.value));
  std::optional<node_number> number;
  if (to) number = all.at(*to).node->context().number;
  leader->wires->post([this, leader, group, number] {
    leader->part->groups().hand_over(group, number, [this](const result<void>& how) {
      if (how) ++all.time.totals["hand-overs"];
    });
  });
}

std::string trial::what_is_left() const {
  if (book.unsettled_count() != 0) return "a publish is not settled";
  for (std::size_t place = 0; place < present_.size(); ++place) {
    if (!client(place).is_idle()) return "the client of " + name_at(place) + " waits";
    if (client(place).stream_position() != book.stream_end())
      return "the reader of " + name_at(place) + " is behind";
    if (all.at(place).part->outbox_count() != 0) return "an outbox of " + name_at(place) + " has messages";
  }
  for (const auto& [which, group] : book.groups) {
    const auto* leader = all.leader_of(group);
    const auto led = leader != nullptr ? client(leader->place).find(which)->led.load() : nullptr;
    if (!led) return name_of(which) + " has no leader";
    if (which != target::stream && led->ready + led->held != 0) return name_of(which) + " has messages";
  }
  return {};
}

// A store that is getting a copy may have its index before it has all slices, so they are compared until they agree.
bool trial::are_stores_equal() const {
  for (const auto& known : all.at(0).part->groups().figures()) {
    std::vector<group_digest> digests;
    for (const auto& one : all.machines) {
      const auto& node = one.running->node->context();
      if (std::none_of(known.replicas.begin(), known.replicas.end(),
                       [&](const auto& r) { return r.node == node.number; }))
        continue;
      const auto digest = node.store.replicas().digest(known.id).value();
      if (!digest) return false;
      digests.push_back(*digest);
      if (*digest != digests.front()) return false;
    }
    if (digests.size() < 3) return false;
  }
  return true;
}

void trial::finish() {
  all.mend();
  await("the cluster mends itself", 30s, [this] {
    all.start_all();
    return all.is_whole() && std::count(present_.begin(), present_.end(), nullptr) == 0;
  });
  is_under_load = false;
  // Stores are compared while they hold messages, or when these have gone.
  const bool compares_first = all.time.chance.one_in(2);
  if (compares_first) await("replicas have equal stores", 10s, [this] { return are_stores_equal(); });
  const auto last = all.time.chance.below(present_.size());
  const auto begun = all.time.now;
  do {
    for (std::size_t index = 0; index < target_names.size(); ++index)
      client(last).consume_from(static_cast<target>(index));
    for (auto* one : present_) {
      one->consume_from(target::stream);
      one->acknowledge_all();
    }
    if (all.time.now - begun > 20s) {
      if (const auto left = what_is_left(); !left.empty()) all.time.fail("everything drains", left);
      all.time.fail("nothing confirmed is lost", book.missing());
    }
    all.run_for(20ms);
  } while (!what_is_left().empty() || !book.missing().empty());
  book.check_order();
  if (!compares_first) await("replicas have equal stores", 10s, [this] { return are_stores_equal(); });
}

}  // namespace posthorn::cluster::simulated
