// The management API over parts that a test fakes. What the test does not fake is there and empty.
//
// The node has these users: guest, an administrator; monitor, policymaker and manager with the tag that their name says; and
// nobody, without a tag. Which password they need is up to the test's broker.
#pragma once

#include "management/api/management.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

class no_alarms : public alarm_view {
public:
  std::vector<alarm_summary> list_alarms() const override { return {}; }
  result<void> set_alarm(std::string_view, bool) override { return refused("there are no alarms"); }
};

class no_delayed : public delayed_view {
public:
  void list_delayed(const std::string&, const std::string&, const delayed_id&, std::size_t,
                    std::function<void(result<std::vector<delayed_summary>>)> answer) override {
    answer(std::vector<delayed_summary>{});
  }
  void cancel_delayed(const std::string&, const std::string&, const std::optional<delayed_id>&,
                      std::function<void(result<std::uint64_t>)> answer) override {
    answer(std::uint64_t{0});
  }
};

class no_actors : public actor_tree_view {
public:
  result<std::vector<actor_summary>> list_actors(std::string_view, std::size_t, std::size_t,
                                                 std::size_t) const override {
    return refused("not here");
  }
  result<actor_summary> show_actor(std::string_view) const override { return refused("not here"); }
  result<std::vector<actor_event_summary>> list_actor_events(const event_range&) const override {
    return refused("not here");
  }
  result<void> kill_actor(std::string_view) override { return refused("not here"); }
  result<void> restart_actor(std::string_view) override { return refused("not here"); }
};

// Keeps users and virtual hosts in memory.
class fake_administration : public administration {
public:
  fake_administration() {
    access_registry::touched ignored;
    const auto add = [&](std::string name, std::vector<std::string> tags) {
      expects(registry.on(put_user{std::move(name), std::nullopt, std::move(tags)}, ignored).has_value(),
              "the user is added");
    };
    add("guest", {"administrator"});
    add("monitor", {"monitoring"});
    add("policymaker", {"policymaker"});
    add("manager", {"management"});
    add("nobody", {});
    for (const auto* const name : {"/", "other"}) {
      put_vhost vhost;
      vhost.name = name;
      expects(registry.on(vhost, ignored).has_value(), "the virtual host is added");
    }
  }

  std::shared_ptr<const access_registry> access() const override {
    return std::make_shared<const access_registry>(registry);
  }
  void change(access_command command, std::function<void(const result<access_answer>&)> answer) override {
    access_registry::touched ignored;
    answer(registry.on(command, ignored));
  }
  void hash(secret, std::optional<password_hash::scheme>,
            std::function<void(result<password_hash>)> answer) override {
    answer(password_hash{});
  }
  void close_connections(const std::optional<std::string>&, const std::optional<std::string>&,
                         const std::string&) override {}
  void export_topology(const std::optional<std::string>&, definitions&) const override {}
  void import_topology(imported_topology,
                       std::function<void(result<std::vector<refused_declaration>>)> answer) override {
    answer(std::vector<refused_declaration>{});
  }

  access_registry registry;
};

// Everybody may come in; there is nothing to see.
class open_broker : public broker_view {
public:
  std::optional<listed_queues> list_queues(std::optional<std::string_view>, range) const override {
    return listed_queues{};
  }
  std::optional<queue_summary> show_queue(std::string_view, std::string_view) const override { return {}; }
  node_summary overview(const std::function<bool(std::string_view)>&) const override { return {}; }
  void check_login(std::string, std::string, bool, std::function<void(login)> answer,
                   login_origin) const override {
    answer(login::accepted);
  }
  std::optional<std::string> unhealthy_reason() const override { return {}; }
  std::string metrics() const override { return {}; }
};

// Answers at once, as far as the faked parts do.
struct management_under_test {
  explicit management_under_test(const broker_view& broker, actor_tree_view* tree = nullptr,
                                 alarm_view* alarms = nullptr, delayed_view* delayed = nullptr)
      : parts{broker, tree != nullptr ? *tree : actors_, alarms != nullptr ? *alarms : alarms_,
              delayed != nullptr ? *delayed : delayed_, administration_} {}
  management_under_test(const management_under_test&) = delete;
  management_under_test& operator=(const management_under_test&) = delete;

  [[nodiscard]] response operator()(const request& asked) const {
    response got;
    handle(asked, [&](response answer) { got = std::move(answer); });
    return got;
  }

private:
  no_actors actors_;
  no_alarms alarms_;
  no_delayed delayed_;
  fake_administration administration_;
  node_parts parts;

public:
  const deferring_handler handle = make_management(parts, [](const std::function<void()>& run) { run(); });
};

}  // namespace posthorn::http
