#include "broker/queues/queue_port.hpp"

#include "actors/run_here.hpp"
#include "actors/supervisor.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "broker/queues/writing/merged_messages.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "persist/store/recent_actors.hpp"

namespace posthorn {

namespace {

std::size_t answered_count(const std::vector<held_answer>& answers) noexcept {
  std::size_t count = 0;
  for (const auto& answer : answers) {
    for (const auto& range : answer.which) count += range.last.value - range.first.value + 1;
  }
  return count;
}

// Beside what waits in the mailbox, this says how much its actor has to do. Who publishes or acknowledges much at a time is
// served better by a thread of its own. The outbox of a proxy port limits its own work.
bool is_small(const queue_message& message, const queue_port& to) noexcept {
  constexpr std::size_t few = 8;
  // The client of a transaction waits for it, so no work would overlap with that of another thread.
  constexpr std::size_t few_locked = 64;
  if (const auto* publishes = std::get_if<publish_batch>(&message)) return publishes->messages.size() <= few;
  if (const auto* held = std::get_if<answer_held>(&message))
    return answered_count(held->answers) <= few && held->grants.empty();
  if (const auto* changed = std::get_if<hold_changed>(&message))
    return answered_count(changed->hold->answers) + changed->hold->incoming.size() <= few_locked;
  if (const auto* sent = std::get_if<arrived>(&message)) {
    const auto count = sent->stored.size() + sent->unstored.size();
    if (to.is_proxy()) return true;
    return sent->is_admitted ? count <= 2 * few : sent->stored.empty() && count != 0 && count <= few;
  }
  return std::holds_alternative<journal_written>(message);
}

// A proxy port keeps these for its outbox.
bool is_for_outbox(const queue_message& message) noexcept {
  if (const auto* messages = std::get_if<arrived>(&message)) return messages->unstored.empty();
  return std::holds_alternative<journal_written>(message) ||
         std::holds_alternative<journal_unwritten>(message) ||
         std::holds_alternative<journal_lead_lost>(message) ||
         std::holds_alternative<finish_queue>(message) || std::holds_alternative<queue_removed_now>(message);
}

// The proxy of a replicated queue has no actor: the news of its virtual host are for the lead. False: this is none.
bool tell_lead(queue_port& proxy, queue_message& message) {
  auto& groups = *proxy.origin->node.groups;
  if (std::holds_alternative<change_rules>(message)) {
    groups.on_defined(proxy.shared_from_this());
  } else if (std::holds_alternative<queue_removed_now>(message)) {
    groups.on_removed(proxy.shared_from_this());
  } else if (!std::holds_alternative<queue_not_removed>(message)) {
    return false;
  } else if (const auto led = proxy.led.load()) {
    led->post(std::move(message));
  }
  return true;
}

}  // namespace

queue_port::queue_port() = default;
queue_port::queue_port(std::shared_ptr<const mailbox_rules> rules) : rules_{std::move(rules)} {}
queue_port::~queue_port() = default;

void queue_port::make_figures() {
  const auto type = !path.empty()       ? queue_type::actor
                    : stream != nullptr ? queue_type::stream
                    : is_quorum         ? queue_type::quorum
                                        : queue_type::classic;
  auto& all = origin->node.figures;
  const bool takes_answers = type == queue_type::actor && !durable;
  own_figures_ =
      std::make_unique<queue_stats>(takes_answers ? all.answers : all.queues[static_cast<std::size_t>(type)],
                                    /*has_meter=*/type != queue_type::actor && !is_proxy());
  shown_figures_.store(own_figures_.get());
}

void queue_port::post(queue_message message) {
  if (is_proxy() && is_replicated() && tell_lead(*this, message)) [[unlikely]]
    return;
  if (is_proxy() && !is_for_outbox(message)) [[unlikely]] {
    std::vector<proxied_message> one;
    one.push_back({shared_from_this(), std::move(message)});
    return origin->node.others->forward(std::move(one));
  }
  if (retires.load(std::memory_order_relaxed) >= retirement::due && pass_to_successor(*this, message))
      [[unlikely]]
    return;
  const run_here::brief_ones mark{is_brief.load(std::memory_order_relaxed) && is_small(message, *this)};
  if (path.empty() ? in.post(std::move(message)) : in.post(std::move(message), merge_messages)) {
    if (!is_wanted.load(std::memory_order_relaxed)) [[unlikely]]
      wake();
    return;
  }
  // NOLINTNEXTLINE(bugprone-use-after-move): an inbox that is closed takes nothing
  if (is_silent_) return drop_silently(message);
  if (pass_to_successor(*this, message)) return;
  const bool unreachable = elsewhere && !elsewhere(message);
  if (!elsewhere || unreachable) std::visit(removed_queue{described, unreachable}, message);
}

void queue_port::tell_written() {
  auto expected = answer_state::not_awaited;
  if (!answer.compare_exchange_strong(expected, answer_state::written)) post(journal_written{});
}

std::optional<node_number> queue_port::home() const {
  if (!is_proxy()) return origin->node.number;
  return is_replicated() ? origin->node.groups->leader_of(group) : remote_home;
}

// Several threads may come here with the first messages: one of them tells the supervisor.
void queue_port::wake() {
  if (is_wanted.exchange(true)) return;
  if (const auto vhost = origin->vhost.lock()) vhost->queues->wake(path_part(origin->name));
}

sequence queue_port::last_at_start() {
  const std::lock_guard guard{reserved_mutex};
  if (knows_last_sequence) return last_at_start_;
  const auto stored = origin->node.store.last_stored(id);
  if (!stored)
    origin->node.on_store_failure("cannot read from the store: " + described + ": " + stored.error().text);
  last_at_start_ = std::max(*stored, sequence{last_sequence});
  last_sequence = last_at_start_.value;
  knows_last_sequence = true;
  return last_at_start_;
}

sequence queue_port::last_given() {
  if (!knows_last_sequence) [[unlikely]]
    (void)last_at_start();
  return {last_sequence};
}

std::optional<sequence> queue_port::reserve() {
  (void)last_given();
  const std::lock_guard guard{reserved_mutex};
  if (closed) return std::nullopt;
  if (first_write && creator.load() != std::this_thread::get_id()) [[unlikely]]
    write_first();
  ++reserved_count;
  return sequence{last_sequence.fetch_add(1, std::memory_order_relaxed) + 1};
}

void queue_port::create_actor() {
  const std::lock_guard guard{reserved_mutex};
  if (first_write) write_first();
}

void queue_port::create_actor_with(write_batch batch) {
  const auto has_one_state = [](const std::shared_ptr<outgoing>& one) {
    return one && one->writes.states.size() == 1 && !one->writes.states.front().forget;
  };
  std::unique_lock guard{reserved_mutex};
  // A replica shows a large turn late, and a later message could be confirmed before its actor is visible.
  if (has_one_state(first_write) && has_one_state(batch.with) &&
      (!is_replicated() || is_small_turn(batch.with->writes))) {
    batch.with->writes.states.front().is_update = false;
    batch.with->creation = std::exchange(first_write, nullptr);
    is_in_store = true;  // The actor stays awake until its batch is answered.
  } else {
    if (first_write) write_first();
    guard.unlock();
  }
  origin->journal.write(std::move(batch));
}

write_batch queue_port::take_creation(outgoing& unwritten) {
  auto out = creation_batch(std::exchange(unwritten.creation, nullptr));
  encrypt_batch(origin->node, out);
  const std::lock_guard guard{reserved_mutex};
  is_in_store = false;
  return out;
}

// The caller holds `reserved_mutex`, so that no message for the mailbox reaches the journal earlier.
void queue_port::write_first() { origin->journal.write(creation_batch(std::exchange(first_write, nullptr))); }

write_batch queue_port::creation_batch(std::shared_ptr<outgoing> first) {
  const auto on_written = [weak = weak_from_this()] {
    const auto alive = weak.lock();
    if (!alive) return;
    const std::lock_guard guard{alive->reserved_mutex};
    alive->is_in_store = true;
  };
  return {nullptr, id, {}, std::move(first), on_written};
}

void queue_port::take_reserved(const std::vector<loaded_message>& stored) {
  if (stored.empty()) return;
  const std::lock_guard guard{reserved_mutex};
  reserved_count -= static_cast<std::uint32_t>(stored.size());
}

void queue_port::close_to_others() {
  const std::lock_guard guard{reserved_mutex};
  closed = true;
}

bool queue_port::is_closed() {
  const std::lock_guard guard{reserved_mutex};
  return closed;
}

void queue_port::close() {
  retires = retirement::over;
  for (const auto& unheard : in.close()) std::visit(removed_queue{described}, unheard);
}

void queue_port::close_silently() {
  close_to_others();
  is_silent_ = true;
  for (const auto& unheard : in.close()) drop_silently(unheard);
}

void queue_port::drop_silently(const queue_message& message) const {
  if (const auto* asked = std::get_if<repair>(&message))
    asked->order->answer(error{errc::overloaded, described + " is changing its leader: try again"});
}

// The batches that `state` was about to send hold other ports, which may hold this one.
void queue_port::abandon() {
  if (predecessor) predecessor->abandon();
  elsewhere = nullptr;
  (void)in.close();
  state.reset();
}

std::shared_ptr<quota_account> queue_port::account() const {
  const auto vhost = origin->vhost.lock();
  return vhost && path.empty() && !rules()->keeps_letters ? vhost->account : nullptr;
}

bool queue_port::is_full() const noexcept {
  if (is_proxy()) {  // an outbox waits for room in a mailbox of another node
    const auto here = led.load();
    return here && here->is_full();
  }
  const auto now = rules();
  return now->on_overflow != mailbox_rules::overflow::drop_head &&
         ((now->length_max && ready.load(std::memory_order_relaxed) >= *now->length_max) ||
          (now->size_max && ready_size.load(std::memory_order_relaxed) >= *now->size_max));
}

std::shared_ptr<void> queue_port::claim_room(std::uint64_t count, std::uint64_t size) {
  coming += count;
  coming_size += size;
  // The claim may lie in this port's inbox, so it must not keep the port alive.
  return {this, [weak = weak_from_this(), count, size](void*) {
            const auto port = weak.lock();
            if (!port) return;
            port->coming -= count;
            port->coming_size -= size;
          }};
}

}  // namespace posthorn
