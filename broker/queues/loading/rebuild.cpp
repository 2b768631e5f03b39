#include "broker/queues/loading/rebuild.hpp"

#include "actors/supervisor.hpp"
#include "base/key_ring.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/mailbox_actor.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/telemetry/failure_streak.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

namespace {

// No logic gives this number to a timer of its own.
constexpr std::uint64_t rebuild_tick = UINT64_MAX;

// The path of the port's actor in the supervision tree.
std::string tree_path_of(const queue_port& port) {
  if (!port.path.empty()) return port.path;
  const auto& origin = *port.origin;
  const auto vhost = origin.vhost.lock();
  auto under = origin.node.durable->clients();
  if (vhost && source_of(port.id) != id_source::outbox) {
    const auto where = vhost->snapshot();
    const auto* exchange = where->find_exchange(origin.name);
    under = exchange != nullptr && exchange->definition.id == port.id ? vhost->exchanges : vhost->queues;
  }
  return under->path() + '/' + path_part(origin.name);
}

void cancel_claimed(const take_over& message) {
  if (!message.of) return;
  for (const auto& holder : message.of->holders) {
    if (holder.consumes) caf::anon_send(holder.as.from, consumer_cancelled{holder.as.consumer.id});
  }
}

void keep_grants(const answer_held& failed, std::vector<claims::holder>& consumers) {
  for (const auto& grant : failed.message_grants) {
    for (auto& one : consumers) {
      if (one.as.consumer.id == grant.to) one.as.on_grant(grant);
    }
  }
}

// Answers a message that the mailbox will not handle, although it is still there.
void reject_unhandled(queue_port& port, queue_message& message, const std::string& why) {
  std::visit(
      [&]<class Message>(Message& one) {
        if constexpr (std::is_same_v<Message, arrived>) {
          port.take_reserved(one.stored);  // they stay in the store with the rest
        } else if constexpr (std::is_same_v<Message, take_over>) {
          cancel_claimed(one);
        } else if constexpr (std::is_same_v<Message, repair>) {
          one.order->answer(refused(why));
        } else if constexpr (std::is_same_v<Message, hold_changed>) {
          one.hold->reject({refusal::kind::resource_error, why});
        } else if constexpr (requires { one.token; } && !std::is_same_v<Message, cancel_consumer> &&
                             !std::is_same_v<Message, share_limit>) {
          caf::anon_send(one.from, reply{one.token, refusal{refusal::kind::resource_error, why}});
        } else {
          removed_queue{port.described, true}(one);
        }
      },
      message);
}

class rebuilding_logic final : public mailbox_logic {
public:
  rebuilding_logic(queue_port& port, std::unique_ptr<mailbox_logic> first, logic_rebuilder make)
      : port_{port}, make_{std::move(make)}, inner_{std::move(first)} {}

  void begin(worker_actor::pointer self, bool after_failure) override {
    self_ = self;
    guarded(nullptr, [&] {
      if (phase_ == phase::gone) return self_->quit();
      if (phase_ == phase::stopped && !after_failure) {
        failures_.reset();
        if (recovery_->is_open) recovery_->waiting.emplace_front(take_over{});
        phase_ = phase::failed;
        port_.is_stopped = false;
      }
      if (inner_) inner_->begin(self_, false);
      go_on();
    });
  }

  void on(queue_message& message) override {
    if (phase_ == phase::working) [[likely]]
      return guarded(&message, [&] { pass_on(message); });
    guarded(nullptr, [&] { on_while_down(message); });
  }
  // The message at which a handler has failed was dealt with right then.
  void discard(queue_message&) override {}
  void on_idle() override {
    if (phase_ == phase::working) guarded(nullptr, [&] { inner_->on_idle(); });
  }
  void on_tick(const tick& t) override {
    if (t.number == rebuild_tick) return guarded(nullptr, [&] { go_on(); });
    if (phase_ == phase::working) guarded(nullptr, [&] { inner_->on_tick(t); });
  }
  // A rebuilt logic watches the connections of its consumers anew, so it also learns of those that end before.
  void on_down(const caf::down_msg& down) override {
    if (recovery_) recovery_->in_doubt.erase(down.source.id());
    if (phase_ == phase::working) guarded(nullptr, [&] { inner_->on_down(down); });
  }

private:
  enum class phase : std::uint8_t { working, failed, reading, replaying, stopped, gone };

  struct recovery {
    std::unique_ptr<mailbox_logic> failed;  // kept until its batch is answered, which may refer to it
    bool is_writing = false, is_open = true;
    std::deque<queue_message> waiting;  // in a stopped mailbox, only deletions wait
    std::optional<queue_message> replayed;
    std::optional<mailbox_scan> scan;
    counted_arrivals arrivals;
    std::set<caf::actor_id> in_doubt;
  };

  [[nodiscard]] node_context& node() const noexcept { return port_.origin->node; }

  template <class Work>
  void guarded(queue_message* in_hand, const Work& work) {
    try {
      work();
    } catch (const lead_is_over&) {
      throw;
    } catch (...) {
      on_failure(in_hand, cause_of_failure());
      throw;
    }
  }

  void pass_on(queue_message& message) {
    if (recovery_ && !is_still_valid(message)) [[unlikely]]
      return;
    inner_->on(message);
  }

  // Corrects a message for what an earlier failure has changed. Returns false if it has been answered.
  bool is_still_valid(queue_message& message) {
    if (auto* some = std::get_if<arrived>(&message)) recovery_->arrivals.filter(port_, *some);
    const auto* commit = std::get_if<await_erased>(&message);
    if (commit != nullptr && !commit->is_patient && recovery_->in_doubt.erase(commit->from.id()) != 0) {
      reject_unhandled(port_, message,
                       port_.described + " was restarted: the messages may be delivered again");
      return false;
    }
    if (phase_ == phase::working && recovery_->arrivals.is_done() && recovery_->in_doubt.empty())
      recovery_.reset();
    return true;
  }

  // --- a handler has thrown ---

  void on_failure(queue_message* in_hand, const std::string& cause) {
    if (phase_ == phase::gone) return;
    port_.is_brief = false;
    failures_.on_failure(node().now());
    if (!recovery_) recovery_ = std::make_unique<recovery>();
    auto& state = *recovery_;
    phase_ = failures_.is_stopped() ? phase::stopped : phase::failed;
    port_.is_stopped = phase_ == phase::stopped;
    state.scan.reset();
    if (inner_) {
      state.failed = std::move(inner_);
      auto remains = salvage(*state.failed);
      // The inbox of a removed mailbox is closed, and the message is gone with it.
      keep(remains, remains.is_removed ? nullptr : state.replayed ? &*state.replayed : in_hand);
      state.replayed.reset();
      if (remains.is_removed) return close(port_.origin->journal.is_over());
      log_failure(remains, cause);
    }
    if (failures_.is_too_long()) stop(cause);
  }

  salvaged_state salvage(mailbox_logic& failed) const {
    salvaged_state remains;
    try {
      dynamic_cast<salvageable_logic&>(failed).salvage(remains);
    } catch (...) {
      node().log(node_context::severity::error,
                 "some clients of " + port_.described + " may get no reply: " + cause_of_failure());
    }
    drop_unfinished_effects();
    return remains;
  }

  // Puts what the failed logic has left in front of the messages that wait.
  void keep(salvaged_state& remains, queue_message* in_hand) {
    auto& state = *recovery_;
    state.is_writing = remains.is_writing;
    state.is_open = remains.is_open;
    state.in_doubt.insert(remains.in_doubt.begin(), remains.in_doubt.end());
    std::vector<queue_message> again;
    const auto retry_or_reject = [&](queue_message& message) {
      const auto* publishes = std::get_if<publish_batch>(&message);
      if (failures_.allows_retry() && (publishes == nullptr || publishes->count.incarnation != 0))
        return again.push_back(std::move(message));
      if (publishes != nullptr) remains.rejected_count += publishes->messages.size();
      reject_unhandled(port_, message, port_.described + " failed during this request and was restarted");
    };
    std::for_each(remains.accepted.begin(), remains.accepted.end(), retry_or_reject);
    for (auto* failed : {in_hand, remains.failed ? &*remains.failed : nullptr}) {
      if (failed != nullptr && needs_handling(*failed, remains.consumers)) retry_or_reject(*failed);
    }
    std::move(remains.waiting.begin(), remains.waiting.end(), std::back_inserter(again));
    std::move(again.rbegin(), again.rend(), std::front_inserter(state.waiting));
    if (remains.is_open) state.waiting.emplace_front(take_over{take_claims(remains)});
  }

  // A consumer in doubt may have lost any of its deliveries.
  static std::shared_ptr<claims> take_claims(salvaged_state& remains) {
    auto out = std::make_shared<claims>(claims{std::move(remains.consumers), {}});
    const std::set<caf::actor_id> in_doubt{remains.in_doubt.begin(), remains.in_doubt.end()};
    const sequence_range all{{1}, {sequence_end.value - 1}};
    for (const auto& one : out->holders) {
      if (in_doubt.contains(one.as.from.id()))
        out->answers.push_back({one.as.consumer.id, outcome::released, {all}});
    }
    return out;
  }

  // Says whether the message at which the handler has failed is still to be handled, and brings the saved consumers in line
  // with it. Acknowledgements are dropped, since all messages that consumers held are delivered again.
  static bool needs_handling(queue_message& failed, std::vector<claims::holder>& consumers) {
    const auto forget = [&consumers](consumer_id id) {
      std::erase_if(consumers, [id](const claims::holder& one) { return one.as.consumer.id == id; });
    };
    if (const auto* claimed = std::get_if<take_over>(&failed); claimed != nullptr && claimed->of) {
      for (const auto& holder : claimed->of->holders) {
        forget(holder.as.consumer.id);
        if (holder.consumes) consumers.push_back({holder.as});
      }
    } else if (const auto* released = std::get_if<release_holders>(&failed)) {
      std::for_each(released->holders.begin(), released->holders.end(), forget);
      return true;
    } else if (const auto* cancel = std::get_if<cancel_consumer>(&failed)) {
      forget(cancel->consumer);
    } else if (const auto* wish = std::get_if<consume>(&failed); wish != nullptr && wish->from) {
      forget(wish->consumer.id);
    } else if (const auto* held = std::get_if<answer_held>(&failed)) {
      keep_grants(*held, consumers);
    } else if (std::holds_alternative<hold_changed>(failed)) {
      return true;
    }
    return std::visit(
        [](const auto& one) {
          if constexpr (requires { one.from; }) {
            return static_cast<bool>(one.from);
          } else {
            return false;
          }
        },
        failed);
  }

  void log_failure(const salvaged_state& remains, const std::string& cause) const {
    node().log(node_context::severity::error,
               port_.described + " failed and is being rebuilt from the store: " + cause +
                   "; non-persistent messages lost: " + std::to_string(remains.lost_count) +
                   "; unconfirmed publishes rejected: " + std::to_string(remains.rejected_count));
  }

  // --- the way back ---

  void go_on() {
    auto& journal = port_.origin->journal;
    if (phase_ == phase::failed && !recovery_->is_writing) {
      // The scan must not count a message that is about to be erased.
      if (const auto* failed = dynamic_cast<const salvageable_logic*>(recovery_->failed.get());
          failed != nullptr && failed->awaits_foreign_erasures())
        return void(self_->delayed_send(self_, std::chrono::milliseconds{10}, tick{rebuild_tick}));
      recovery_->failed.reset();
      recovery_->scan.emplace(port_);
      phase_ = phase::reading;
    }
    if (phase_ == phase::reading) {
      const auto is_read = recovery_->scan->read_slice();
      if (journal.is_over()) throw lead_is_over{};
      if (!is_read) return on_unreadable(is_read.error());
      if (!*is_read) return self_->send(self_, tick{rebuild_tick});
      inner_ = make_(port_, recovery_->scan->finish(recovery_->arrivals));
      recovery_->scan.reset();
      phase_ = phase::replaying;
      inner_->begin(self_, false);
    }
    if (phase_ == phase::replaying) replay();
  }

  // A durable actor ends when a turn fails. Its successor replays the rest.
  void replay() {
    auto& state = *recovery_;
    while (!state.waiting.empty()) {
      if (port_.status.ending) return;
      state.replayed = std::move(state.waiting.front());
      state.waiting.pop_front();
      pass_on(*state.replayed);
      state.replayed.reset();
    }
    phase_ = phase::working;
    failures_.on_recovered(node().now());
    if (!port_.status.ending) inner_->on_idle();
  }

  void on_unreadable(const error& why) {
    if (why.code != errc::corrupted && !is_unknown_key(why))
      node().on_store_failure("cannot read from the store: " + port_.described + ": " + why.text);
    recovery_->scan.reset();
    stop((is_unknown_key(why) ? "cannot decrypt " : "the store has lost ") + why.text);
  }

  // --- messages that come while no logic works ---

  void on_while_down(queue_message& message) {
    if (phase_ == phase::gone) return;
    auto& state = *recovery_;
    if (std::holds_alternative<journal_lead_lost>(message) ||
        std::holds_alternative<queue_removed_now>(message))
      return end_with(message);
    if (const auto* request = std::get_if<finish_queue>(&message)) {
      if (request->who != self_->address()) return;
      port_.status.ending = true;
      return self_->quit();
    }
    if (state.is_writing && (std::holds_alternative<journal_written>(message) ||
                             std::holds_alternative<journal_unwritten>(message))) {
      state.is_writing = false;
      return self_->send(self_, tick{rebuild_tick});
    }
    if (phase_ == phase::stopped) return on_while_stopped(message);
    state.waiting.push_back(std::move(message));
  }

  void stop(const std::string& cause) {
    failures_.stop(node(), tree_path_of(port_), port_.described, cause);
    phase_ = phase::stopped;
    port_.is_stopped = true;
    port_.consumers = 0;
    for (auto& message : std::exchange(recovery_->waiting, {})) on_while_stopped(message);
  }

  void on_while_stopped(queue_message& message) {
    auto& deletions = recovery_->waiting;
    if (std::holds_alternative<take_over>(message)) recovery_->is_open = true;
    if (const auto* no = std::get_if<queue_not_removed>(&message)) {
      for (auto& one : std::exchange(deletions, {})) reject_unhandled(port_, one, no->why.text);
      return;
    }
    const auto* deletion = std::get_if<delete_queue>(&message);
    const auto vhost = port_.origin->vhost.lock();
    if (deletion == nullptr || deletion->if_empty || !port_.path.empty() || !vhost)
      return reject_unhandled(port_, message, failures_.why_stopped());
    if (deletions.empty())
      vhost->post(queue_removal{port_.shared_from_this(), {port_.id, port_.origin->name}});
    deletions.push_back(std::move(message));
  }

  // The message keeps the port alive, and lies in the inbox that is closed here.
  void end_with(queue_message& message) {
    const auto until_done = std::move(message);
    close(std::holds_alternative<journal_lead_lost>(until_done));
    port_.status.ending = true;
    self_->quit();
  }

  void close(bool is_lead_lost) {
    phase_ = phase::gone;
    failures_.reset();
    const auto state = std::move(recovery_);
    inner_.reset();
    if (port_.lead) node().bin.remove_all_of(port_.id);
    if (is_lead_lost) {
      for (const auto& message : state->waiting) port_.drop_silently(message);
      return port_.close_silently();
    }
    port_.close_to_others();
    for (const auto& message : state->waiting) {
      if (const auto* claimed = std::get_if<take_over>(&message)) cancel_claimed(*claimed);
      std::visit(removed_queue{port_.described, true}, message);
    }
    port_.close();
  }

  queue_port& port_;
  const logic_rebuilder make_;
  worker_actor::pointer self_ = nullptr;  // the actor of now
  std::unique_ptr<mailbox_logic> inner_;  // null unless it is working or replaying
  std::unique_ptr<recovery> recovery_;    // null while it works and no failure has any effect left
  failure_streak failures_;
  phase phase_ = phase::working;
};

}  // namespace

std::unique_ptr<mailbox_logic> rebuilt_after_failure(queue_port& port, std::unique_ptr<mailbox_logic> first,
                                                     logic_rebuilder make) {
  return std::make_unique<rebuilding_logic>(port, std::move(first), std::move(make));
}

}  // namespace posthorn
