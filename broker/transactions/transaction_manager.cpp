#include "broker/transactions/transaction_manager.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/queues/topology/late_mailbox.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/transactions/client_commits.hpp"
#include "broker/transactions/journal_transactions.hpp"

#include <algorithm>
#include <map>
#include <mutex>
#include <string>
#include <utility>

namespace posthorn {

namespace two_phase_commit {
namespace {

// Reports `unknown` if it is dropped first, as when a leader's term ends.
class outcome_report {
public:
  explicit outcome_report(participant::outcome_handler then) : then_{std::move(then)} {}
  outcome_report(const outcome_report&) = delete;
  outcome_report& operator=(const outcome_report&) = delete;
  ~outcome_report() { send(transaction_outcome::unknown); }

  void send(transaction_outcome is) {
    if (then_) std::exchange(then_, nullptr)(is);
  }

private:
  participant::outcome_handler then_;
};

class node_transactions final : public transaction_manager {
public:
  explicit node_transactions(node_context& node)
      : node_{node}, jobs_{std::make_shared<serial_executor>(node)}, commits_{node, *jobs_} {}
  ~node_transactions() override { jobs_->stop(); }

  result<void> add_journal(std::shared_ptr<journal> lead) {
    const auto made = std::make_shared<journal_transactions>(node_, jobs_, std::move(lead));
    if (auto read = made->restore(); !read) return read;
    const std::lock_guard guard{mutex_};
    const bool is_new = journals_.emplace(made->context().key, made).second;
    expects(is_new, "a term as leader ends before the next one begins");
    return {};
  }

  void start() override {
    for (const auto& one : unfinished())
      commits_.skip_past(std::visit([](const auto& record) { return record.id; }, one));
    node_.calls->serve(call_service::queues, jobs_->wrap([this](journal_key to, const call_payload& payload,
                                                                const leader_calls::responder& respond) {
      on_call(to, payload, respond);
    }));
    resume({{}, node_.number});
  }
  void stop() override { jobs_->stop(); }

  [[nodiscard]] bool takes(const queue_definition& queue) const override {
    if (queue.of_actor) return !is_name_of_client(queue.name) && !is_name_of_router(queue.name);
    const auto& target = port_of(queue);
    if (target.is_forwarding_port()) return late_mailbox_behind(queue) != nullptr;
    if (target.exchange) return target.delays && !deduplicates(*target.exchange);
    return !target.stream || target.rules()->stream.value_or(stream_rules{}).role == stream_role::plain;
  }

  void commit(transaction_work work, std::function<void(commit_result)> then) override {
    std::shared_ptr<vhost_port> vhost;
    import_topology missing;
    for (const auto& one : work.targets) {
      const auto* const late = late_mailbox_behind(*one.queue);
      if (late == nullptr) continue;
      vhost = node_.access->follow.find_vhost(work.vhost);
      if (vhost && !late->find(*vhost)) late->declare(node_, missing);
    }
    if (!vhost || missing.commands.empty()) return commits_.commit(std::move(work), std::move(then));
    missing.when_done = jobs_->wrap(
        [this, work = std::move(work), then = std::move(then)](const auto&) { commits_.commit(work, then); });
    vhost->post(std::move(missing));
  }

  [[nodiscard]] std::vector<hold_ptr> holds_of(const journal& of, mailbox_id queue) override {
    const std::lock_guard guard{mutex_};
    const auto found = journals_.find({of.group(), of.group() == group_id{} ? node_.number : node_number{}});
    if (found == journals_.end()) return {};
    const auto& in = found->second->context();
    if (&in.writes != &of || in.has_defect("tx_forgets_holds")) return {};
    return in.holds_of(queue);
  }

  void on_lead(std::shared_ptr<journal> lead) override {
    const auto group = lead->group();
    if (const auto added = add_journal(std::move(lead)); !added)
      return node_.on_store_failure("cannot read from the store: transactions: " + added.error().text);
    resume({group, {}});
  }

  // The journal's open calls fail when it is destroyed, which must happen outside of the lock.
  void on_lead_ended(group_id group) override {
    const auto ended = find({group, {}});
    const std::lock_guard guard{mutex_};
    journals_.erase({group, {}});
  }

  [[nodiscard]] std::vector<transaction_record> unfinished() const override {
    std::vector<transaction_record> out;
    const std::lock_guard guard{mutex_};
    for (const auto& [key, one] : journals_) one->context().append_listed(out);
    return out;
  }

  void resolve(transaction_id id, std::function<void(transaction_outcome)> then) override {
    jobs_->post([this, id, report = std::make_shared<outcome_report>(std::move(then))] {
      std::unique_lock held{mutex_};
      const auto all = journals_;
      held.unlock();
      for (const auto& [key, one] : all) {
        if (one->resolve(id, [report](transaction_outcome is) { report->send(is); })) return;
      }
    });
  }

  void begin_leaving(std::function<void(bool)> then) override {
    jobs_->post([this, then = std::move(then)] {
      find({{}, node_.number})->begin_leaving(std::chrono::seconds{3}, then);
    });
  }
  void cancel_leaving() override {
    jobs_->post([this] { find({{}, node_.number})->cancel_leaving(); });
  }

private:
  [[nodiscard]] std::shared_ptr<journal_transactions> find(journal_key which) const {
    const std::lock_guard guard{mutex_};
    const auto found = journals_.find(which);
    return found != journals_.end() ? found->second : nullptr;
  }

  void resume(journal_key which) {
    jobs_->post([this, which] {
      if (const auto one = find(which)) one->resume();
    });
  }

  void on_call(journal_key to, const call_payload& payload, const leader_calls::responder& respond) const {
    const reply_handler reply = [respond](const commit_reply& with) {
      respond(call_payload{encode_reply(with)});
    };
    const auto served = find(to);
    if (!served) return reply({reply_status::unavailable});
    if (payload.local) return served->handle(std::static_pointer_cast<commit_request>(payload.local), reply);
    auto request = decode_request(payload.bytes, payload.messages);
    if (!request) return respond(request.error());
    served->handle(std::make_shared<commit_request>(std::move(*request)), reply);
  }

  node_context& node_;
  const std::shared_ptr<serial_executor> jobs_;
  client_commits commits_;
  mutable std::mutex mutex_;  // It guards the map, and not its values.
  std::map<journal_key, std::shared_ptr<journal_transactions>> journals_;
};

// Returns the record's time and the reason for which it waits.
std::pair<std::int64_t, std::string> wait_of_record(const node_context& node,
                                                    const transaction_record& record) {
  if (const auto* const decision = std::get_if<decision_record>(&record)) {
    return {decision->since, "committed transactions wait for " +
                                 describe_journal(node, decision->participants.at(0)) +
                                 " to apply their acks"};
  }
  const auto& part = std::get<part_record>(record);
  if (part.is_committed) return {part.since, "committed transactions wait for their queues"};
  return {part.since, "prepared transactions lock messages, and wait for their coordinator, " +
                          describe_journal(node, part.coordinator)};
}

}  // namespace
}  // namespace two_phase_commit

result<std::unique_ptr<transaction_manager>> transaction_manager::open(node_context& node) {
  auto made = std::make_unique<two_phase_commit::node_transactions>(node);
  if (const auto added = made->add_journal(nullptr); !added) return added.error();
  return std::unique_ptr<transaction_manager>{std::move(made)};
}

void find_stuck_transactions(const node_context& node, std::vector<problem>& out) {
  std::map<std::string, problem> by_reason;
  for (const auto& record : node.transaction_manager->unfinished()) {
    const auto [since, reason] = two_phase_commit::wait_of_record(node, record);
    const auto age = node.clock.cluster_time() - since;
    if (age < node.transaction_times.warn_after.count()) continue;
    const auto date = node.clock.date() - age;
    auto& one = by_reason.try_emplace(reason, problem{problem_kind::transaction, "/journal", reason, date, 0})
                    .first->second;
    one.since = std::min(one.since, date);
    ++one.count;
  }
  for (auto& [reason, one] : by_reason) out.push_back(std::move(one));
}

}  // namespace posthorn
