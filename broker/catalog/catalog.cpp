#include "broker/interfaces/catalog_port.hpp"

#include "actors/supervisor.hpp"
#include "base/fault_injection.hpp"
#include "broker/catalog/catalog_proposer.hpp"
#include "broker/catalog/service_host.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/queues/topology/broker_events.hpp"
#include "broker/queues/topology/snapshot_owner.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/telemetry/failure_streak.hpp"

#include <chrono>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// A step holds no more requests. One of them takes some microseconds; an import takes as long as it is large.
constexpr std::size_t requests_in_step_max = 128;

struct asked {
  access_request request;
  result<access_answer> outcome;
  bool is_deletion = false;  // of a virtual host: it is answered when the virtual host is gone
};
struct access_step {
  std::vector<asked> requests;
  access_registry next;
  access_registry::touched touched;
  std::optional<follow_access> followed{};  // in a cluster, a step holds this and no requests
  // These say how far publishing and answering have come, in case a handler throws in the middle.
  access_registry_ptr before{}, after{};
  std::shared_ptr<void> until_applied{};
  bool is_published = false;
  std::size_t answered_count = 0;
};
using access_input = std::variant<access_request, follow_access>;

}  // namespace

class access_logic final : public snapshot_owner<access_input, access_step> {
public:
  access_logic(node_context& node, access_port& port) : node_{node}, port_{&port}, proposer_{node, port} {}

  void begin(worker_actor::pointer self, bool after_failure) {
    take_over(self);
    is_resume_due_ = false;
    if (!after_failure) failures_.reset();
    guarded([this] {
      if (!std::exchange(begun_, true) && node_.schema == nullptr) resume_deletions();
      resume();
    });
  }

  void on(access_message& message) {
    guarded([&] { std::visit([this](auto& m) { handle(m); }, message); });
  }
  void on_idle() {
    guarded([this] { snapshot_owner::on_idle(); });
  }
  void on_tick(const tick& t) {
    if (t.number != resume_tick) return guarded([&] { snapshot_owner::on_tick(t); });
    is_resume_due_ = false;
    guarded([this] { resume(); });
  }
  void discard(access_message&) {}
  void on_down(const caf::down_msg&) {}

private:
  using answer_function = std::function<void(const result<access_answer>&)>;

  static constexpr std::uint64_t resume_tick = 2;
  static constexpr std::string_view described = "the directory";

  // A stopped directory rejects requests. It still has to follow what the cluster decides, and tries that once a second.
  template <class Work>
  void guarded(const Work& work) {
    try {
      work();
    } catch (...) {
      failures_.rethrow_or_stop(node_, "/directory", std::string{described});
      if (!std::exchange(is_resume_due_, true))
        self_->delayed_send(self_, std::chrono::seconds{1}, tick{resume_tick});
    }
  }

  void resume() {
    resume_step(failures_.allows_retry());
    if (node_.schema != nullptr) proposer_.resume(failures_.allows_retry());
    failures_.on_recovered(node_.now());
    snapshot_owner::on_idle();
  }

  // An import is not tried again, since it has begun to fill in its report.
  void put_back(access_step& step, bool rejects) override {
    if (step.followed) add_first(std::move(*step.followed));
    for (; !step.requests.empty(); step.requests.pop_back()) {
      auto& request = step.requests.back().request;
      if (!request.answer || (!rejects && !std::holds_alternative<import_definitions>(request.command))) {
        add_first(std::move(request));
      } else {
        request.answer(refused("the access registry failed during this request and was restarted"));
      }
    }
  }

  void handle(access_request& message) {
    if (failures_.is_stopped() && message.answer) return message.answer(refused(failures_.why_stopped()));
    set_service_host(node_, message.command);
    if (node_.schema != nullptr) return proposer_.on(std::move(message));
    add(std::move(message));
  }
  void handle(follow_access& message) { add(std::move(message)); }
  void handle(proposal_answered& message) { proposer_.on(message); }
  void handle(access_written& message) { on_written(message.failed); }

  [[nodiscard]] access_step copy() const override { return {{}, *port_->snapshot(), {}}; }
  [[nodiscard]] bool has_room(const access_step& step) const override {
    return !step.followed && step.requests.size() < requests_in_step_max;
  }

  void apply(access_input input) override {
    std::visit([this](auto& m) { change(std::move(m)); }, input);
  }

  void change(follow_access decided) {
    step_->followed = std::move(decided);
    for (const auto& [name, text] : step_->followed->records) {
      expects(step_->next.replace(name, text).has_value(), "the schema takes only records that can be read");
      step_->touched.insert(name);
    }
  }

  void change(access_request request) {
    auto& a = step_->requests.emplace_back(asked{std::move(request), access_answer::changed, false});
    a.outcome = step_->next.on(a.request.command, step_->touched);
    step_->next.identify_new_vhosts(*port_->snapshot(), node_.clock.date(), step_->touched);
    encrypt_new_vhosts(step_->next, step_->touched, node_.store.keys());
    step_->next.encrypt_secrets(step_->touched, node_.store.keys());
    a.is_deletion = a.outcome.has_value() && std::holds_alternative<close_vhost>(a.request.command);
  }

  bool write(const access_step& step) override {
    fault_site("directory.applied", described);
    if (step.touched.empty()) return false;
    std::vector<access_record> records;
    for (const auto& name : step.touched) records.push_back({name, step.next.record(name)});
    node_.to_committer(write_access{port_->shared_from_this(), std::move(records)});
    return true;
  }

  void publish(access_step& step) override {
    if (step.touched.empty() || step.is_published) return;
    if (!step.after) {
      auto followed = follow_keys(step.next, step.touched, node_.store.keys());
      if (followed && step.followed) followed = step.next.decrypt_secrets(step.touched, node_.store.keys());
      if (!followed) node_.on_fatal(followed.error().text);
      step.until_applied = applying();
      step.before = port_->snapshot();
      step.next.count_version();
      step.after = std::make_shared<const access_registry>(std::move(step.next));
    }
    const auto& before = step.before;
    const auto& after = step.after;
    // A virtual host works before anyone can find it, and nobody finds one that is being deleted.
    each_vhost(step.touched, [&](const std::string& name) {
      const auto had = before->find_vhost(name), has = after->find_vhost(name);
      const bool runs = port_->follow.find_vhost && port_->follow.find_vhost(name);
      if (!had && has && !runs && port_->follow.start_vhost) port_->follow.start_vhost(name);
      if (had && !has && port_->follow.stop_vhost) port_->follow.stop_vhost(name);
    });
    node_.quotas->follow(*after);
    fault_site("directory.publishing", described);
    port_->publish(after);
    follow(step.touched, *before, *after, step.until_applied);
    step.is_published = true;
  }

  void answer(access_step& step) override {
    if (auto followed = std::exchange(step.followed, std::nullopt)) {
      proposer_.on_followed(followed->version);
      if (step.touched.empty()) return followed->when_followed();
      following_[last_step_] = std::move(followed->when_followed);
    }
    while (step.answered_count < step.requests.size()) {
      fault_site("directory.answering", described);
      auto& a = step.requests[step.answered_count++];
      if (a.outcome) announce(node_, a.request.command, *a.outcome);
      if (a.is_deletion) {
        const auto& name = std::get<close_vhost>(a.request.command).name;
        deletions_[name] = std::move(a.request.answer);
        empty(name);
      } else if (const auto* forget = std::get_if<forget_vhost>(&a.request.command)) {
        const auto found = deletions_.find(forget->name);
        if (found == deletions_.end()) continue;
        const auto answer = std::move(found->second);
        deletions_.erase(found);
        if (answer) answer(access_answer::removed);
      } else if (a.request.answer) {
        if (step.touched.empty()) {
          a.request.answer(a.outcome);
        } else {
          answers_[last_step_].push_back(std::move(a));
        }
      }
    }
  }

  void undo(access_step& step, const error& why) override {
    if (step.followed) {  // it is decided, and has to be written some time
      add_first(*std::exchange(step.followed, std::nullopt));
      return go_on(retry_delay);
    }
    const auto text =
        overloaded("the change could not be made durable: " + why.text + "; free some space and try again");
    node_.log(node_context::severity::warning,
              "a change of the access registry could not be made durable: " + why.text);
    for (auto& a : step.requests) {
      if (std::holds_alternative<forget_vhost>(a.request.command)) {
        add(std::move(a.request));
      } else if (a.request.answer) {
        a.request.answer(a.outcome ? result<access_answer>{text} : a.outcome);
      }
    }
    go_on(retry_delay);
  }

  // While anybody has the pointer that this returns, the policies of the step are not applied everywhere, and the answers of
  // the step wait.
  std::shared_ptr<void> applying() {
    return {port_, [weak = port_->weak_from_this(), step = ++last_step_](void*) {
              if (const auto port = weak.lock()) port->post(policies_applied{step});
            }};
  }

  void handle(policies_applied& message) {
    if (const auto followed = following_.extract(message.step)) followed.mapped()();
    const auto found = answers_.find(message.step);
    if (found == answers_.end()) return;
    const auto answers = std::move(found->second);
    answers_.erase(found);
    for (const auto& a : answers) a.request.answer(a.outcome);
  }

  template <class Visit>
  static void each_vhost(const access_registry::touched& touched, Visit visit) {
    for (const auto& record : touched) {
      if (record.front() == 'v') visit(record.substr(1));
    }
  }

  void follow(const access_registry::touched& touched, const access_registry& before,
              const access_registry& after, const std::shared_ptr<void>& until_applied) {
    for (const auto& record : touched) {
      const auto name = record.substr(1);
      if (record.front() == 'u' && before.users().find(name) && !after.users().find(name) &&
          port_->follow.user_removed) {
        port_->follow.user_removed(name);
      }
      if (record.front() != 'v') continue;
      const auto has = after.find_vhost(name);
      const auto had = before.find_vhost(name);
      const bool is_left = has ? has->closing : had && !had->closing;
      if (is_left && port_->follow.leave_vhost) port_->follow.leave_vhost(name);
      if (!has || has->closing || !port_->follow.find_vhost) continue;
      if (const auto vhost = port_->follow.find_vhost(name)) vhost->post(apply_policies{until_applied});
    }
  }

  // Goes on with the deletions that had begun when the node stopped.
  void resume_deletions() {
    for (const auto& entry : port_->snapshot()->vhosts()) {
      if (!entry->closing) continue;
      deletions_[entry->what.name] = nullptr;
      empty(entry->what.name);
    }
  }

  void empty(const std::string& vhost) {
    const auto emptied = [weak = port_->weak_from_this(), vhost] {
      if (const auto port = weak.lock()) port->post(vhost_emptied{vhost});
    };
    const auto port = port_->follow.find_vhost ? port_->follow.find_vhost(vhost) : nullptr;
    if (port) {
      port->post(empty_vhost{emptied});
    } else {
      emptied();
    }
  }

  void handle(vhost_emptied& message) { add(access_request{forget_vhost{message.vhost}, nullptr}); }

  node_context& node_;
  access_port* port_;  // its snapshot is the value
  catalog_proposer proposer_;

  // These virtual hosts are being deleted, and each has somebody who waits for that.
  std::map<std::string, answer_function> deletions_;
  std::map<std::uint64_t, std::vector<asked>> answers_;       // by their step: they wait until it is applied
  std::map<std::uint64_t, std::function<void()>> following_;  // the cluster waits in the same way
  std::uint64_t last_step_ = 0;
  failure_streak failures_;
  bool begun_ = false, is_resume_due_ = false;
};

access_port::access_port(node_context& node, access_registry first)
    : state{std::make_unique<access_logic>(node, *this)}, version_{first.version()} {
  snapshot_ = std::make_shared<const access_registry>(std::move(first));
}
access_port::~access_port() = default;
void access_port::post(access_message message) { (void)in.post(std::move(message)); }

void access_port::publish(access_registry_ptr next) noexcept {
  const auto version = next->version();
  snapshot_.store(std::move(next), std::memory_order_release);
  version_.store(version, std::memory_order_release);
  const std::lock_guard guard{listeners_mutex_};
  for (const auto& [owner, listener] : listeners_) listener();
}

void access_port::listen(const void* owner, std::function<void()> listener) {
  const std::lock_guard guard{listeners_mutex_};
  if (listener) {
    listeners_[owner] = std::move(listener);
  } else {
    listeners_.erase(owner);
  }
}

child_definition access_child(node_context& node) {
  child_definition child;
  child.spec.name = "directory";
  child.spec.handler_limit = std::chrono::seconds{1};
  child.kind = "directory";
  child.start = [&node] { return start_worker(node.system, node.access); };
  child.figures = [&node] { return figures_of(*node.access); };
  return child;
}

}  // namespace posthorn
