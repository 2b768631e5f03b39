#include "broker/queues/queue.hpp"

#include "actors/simulation.hpp"
#include "base/fault_injection.hpp"
#include "base/key_ring.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/queues/clients/channel_limit.hpp"
#include "broker/queues/clients/claims.hpp"
#include "broker/queues/clients/share_queues.hpp"
#include "broker/queues/dead_letters/recalled_requests.hpp"
#include "broker/queues/dead_letters/unhandled_letters.hpp"
#include "broker/queues/mailbox_actor.hpp"
#include "broker/queues/message_spans.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/leader_requests.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/reservations/link_parcels.hpp"
#include "broker/queues/reservations/queue_holds.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/queue/browser.hpp"
#include "mailbox/queue/rejected_mark.hpp"
#include "mailbox/queue/reserved_parcels.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

class queue_actor final : public mailbox_actor {
public:
  queue_actor(queue_port& port, const recovered_mailbox& recovered)
      : mailbox_actor{port, recovered}, stored_parcels_{read_stored_parcels(port, recovered)} {
    if (recalled_requests::applies_to(port))
      recalls_ = std::make_unique<recalled_requests>(
          recalled_requests::parts{port, box_, reader(), next_, letters_});
    if (!records_) return;
    requests_ = std::make_unique<leader_requests>(port);
    had_consumer_ = records_->had_consumer();
    box_.limit_doubts(port.delivered_up_to.exchange(sequence_end));
    if (!recovered.binned.empty()) list_bin();
    if (recovered.count != 0 && rules_->delivery_limit)
      recovered_ = std::make_unique<recovered_mailbox>(recovered);
  }

  void begin(worker_actor::pointer self, bool) override {
    if (!begin_work(self)) return;
    peers_.watch_all(self_);
    if (!is_open()) return;
    box_.pause(port_.pause == queue_port::pause_state::paused);
    restore_transactions();
    restore_parcels();
    box_.restore_delays(reader(), node_.now());
    run();
  }

  void on(queue_message& message) override {
    if (!requests_) [[likely]]
      return handle_any(message);
    if (!requests_->holds_back(message, first_awaited())) handle_any(message);
    while (auto* next = requests_->take_next(first_awaited())) handle_any(*next);
  }
  void on_idle() override {
    if (!ended_.empty()) [[unlikely]]
      release_ended();
    pause_if_asked();
    if (box_.is_paused() && port_.pause != queue_port::pause_state::paused) [[unlikely]]
      resume();
    if (is_retiring() && !removed_) [[unlikely]]
      retire();
  }
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) {
      writer_.on_tick();
    } else if (t.number == linger_tick) {
      is_linger_armed_ = false;
    } else if (t.number == expiry_tick) {
      on_expiry_tick();
      if (parcels_) parcels_->release_detached(node_.now() - reserved_parcels::abandoned_after.count());
      if (const auto unused = unused_at(); unused && node_.now() >= *unused) ask_for_removal();
    }
    run();
    on_idle();  // a retirement may have waited only for the end of the writer's pause
  }
  // The news of a connection's end does not pass through the inbox, where its last answers may still wait.
  void on_down(const caf::down_msg& down) override {
    ended_.push_back({down, port_.status.handled + port_.in.depth()});
    on_idle();
  }

  [[nodiscard]] bool awaits_foreign_erasures() const override {
    return transactions_ && transactions_->has_sealed();
  }

  void salvage(salvaged_state& into) override {
    if (transactions_)
      transactions_->reject_all(
          {refusal::kind::resource_error, port_.described + " failed and was restarted"});
    mailbox_actor::salvage(into);
    if (requests_) requests_->salvage(into);
    for (auto& request : std::exchange(paused_fetches_, {})) into.waiting.emplace_back(std::move(request));
    answer_cancellations();
    for (const auto id : late_) tell_timeout(id);
    std::erase_if(into.consumers, [this](const claims::holder& one) {
      return std::find(late_.begin(), late_.end(), one.as.consumer.id) != late_.end();
    });
    for (const auto& w : deletions_) into.accepted.emplace_back(delete_queue{w.from, w.token});
    // The rebuilt queue would not know that it has had a consumer.
    if (origin_.auto_delete && had_consumer_ && into.is_open && !is_retiring())
      into.waiting.emplace_back(delete_queue{.from = {}, .if_unused = true});
  }

private:
  using mailbox_actor::handle;
  using mailbox_actor::run;

  void handle_any(queue_message& message) {
    if (box_.observes()) [[unlikely]]
      box_.observe(clock_now(), next_random());
    std::visit([this](auto& m) { handle(m); }, message);
  }

  void take_effects(std::int64_t now) override {
    if (has_dead_suffix_) [[unlikely]]
      count_unhandled(now);
    limits_.give_room_back();
    if (rules_->single_active) [[unlikely]]
      peers_.report_active(self_, box_.active_consumer().value_or(consumer_id{}));
    if (!fx().deliveries.empty()) watch(fx().deliveries.front(), now);
    prepare_deliveries();
    if (!fx().timeouts.empty()) [[unlikely]]
      late_ = std::exchange(fx().timeouts, {});
    for (auto& d : fx().dead_letters) {
      dead_letters_.send(d, *rules_, next_, fx(), now);
      letters_.note(next_, d.at);
    }
  }

  void end_run(std::int64_t now) override {
    if (transactions_ && !removed_) [[unlikely]] {
      transactions_->notify();
      is_write_awaited_ = is_write_awaited_ && transactions_->awaits_write();
    }
    if (!browsers_.empty()) [[unlikely]]
      serve_browsers(now);
    if (peers_.owes_reports() && noted_.empty()) [[unlikely]]
      send_reports();
    if (parcels_) [[unlikely]] {
      for (const auto id : parcels_->finished_consumers()) end_link_consumer(id);
      arm_expiry(now, parcels_->next_abandoned_at());
    }
    // They hear of it behind all that they still got.
    if (!late_.empty()) [[unlikely]] {
      for (const auto id : std::exchange(late_, {})) tell_timeout(id);
    }
    constexpr std::uint64_t few = 8;
    const bool hands_out_little = box_.ready_count() <= few || box_.consumer_count() == 0;
    // The thread that answers a batch must not encrypt the next one.
    const bool will_encrypt = node_.store.keys().has_keys() && box_.has_unsent();
    port_.is_brief.store(hands_out_little && !will_encrypt && (!box_.may_load() || is_empty_replica()) &&
                             browsers_.empty() && !parcels_,
                         std::memory_order_relaxed);
  }

  // A quorum queue always reports that it may load. Its thread switches took 8 % at 40 messages per second.
  [[nodiscard]] bool is_empty_replica() const {
    constexpr std::uint64_t erasures_max = 64;
    return records_ && box_.ready_count() == 0 && (!box_.has_unsent() || box_.only_erases(erasures_max));
  }

  void count_unhandled(std::int64_t now) {
    if (!unhandled_) {
      const auto kind = std::string_view{origin_.name}.substr(0, origin_.name.rfind('.'));
      if (node_.durable == nullptr || !node_.durable->has_kind(kind)) return;
      unhandled_ = std::make_unique<unhandled_letters>();
    }
    arm_expiry(now, unhandled_->update(box_, reader(), now));
    port_.unhandled_max = unhandled_->count();
  }
  void handle(arrived& message) {
    if (unhandled_) unhandled_->on_arrived(message.stored);
    mailbox_actor::handle(message);
  }

  void prepare_deliveries() {
    if (recalls_) [[unlikely]] {
      for (auto& d : fx().deliveries) recalls_->mark_if_redelivered(d);
    }
    if (node_.exporter == nullptr) [[likely]]
      return;
    for (const auto& d : fx().deliveries) export_delivery(origin_, d, arrivals_);
  }

  void hand_over() override {
    prepare_deliveries();
    if (records_) records_->answer(self_, fx().settlements, removed_);
    node_.counters.delivered->inc(static_cast<std::int64_t>(fx().deliveries.size()));
    peers_.send(self_, fx(), &port_.figures());
  }

  // Dead letters wait for room together with the erasures of their messages. A move into the bin is written whole, and so is
  // the batch of a replicated queue.
  outgoing take_outgoing(journal_batch& batch) override {
    return node_.disk_low && !records_ && next_.writes.binned.empty()
               ? letters_.take_some(next_, batch.erasures)
               : letters_.take_all(next_, batch.erasures);
  }

  // --- consumers answer ---

  void handle(answer_held& message) {
    node_.tracer.on_answers(message);
    for (const auto& a : message.answers) {
      if (a.holder == watched_.by) look_for_watched(a);
      if (parcels_) [[unlikely]]
        acknowledge_parcels(a);
      apply(a.holder, a);
      if (a.how == outcome::acknowledged && !(records_ && peers_.is_answered_by_proxy(a.holder))) {
        for (const auto& r : a.which)
          port_.figures().add(queue_event::acknowledged, r.last.value - r.first.value + 1);
      }
      // As in RabbitMQ, what one consumer gave back goes out again before another one's comes back.
      if (comes_back(a.how) && &a != &message.answers.back()) dispatch(node_.now());
    }
    fault_site("mailbox.answered", port_.described);
    for (const auto& g : message.grants) {
      if (!parcels_ || !parcels_->serves(g.to)) box_.grant(g.to, g.bytes);
    }
    for (auto& one : browsers_) {
      for (const auto& g : message.grants) one.spec.credit += g.to == one.spec.id ? g.bytes : 0;
    }
    for (const auto& g : message.message_grants) {
      peers_.on_grant(g);
      set_sent_max(g.to, g.sent_max);
    }
    pause_if_asked();
    run();
  }

  void apply(consumer_id holder, const held_answer& a) {
    if (a.change) [[unlikely]]
      modify(holder, a);
    switch (a.how) {
      case outcome::acknowledged: box_.acknowledge(holder, a.which, fx()); break;
      case outcome::rejected: box_.reject(holder, a.which, fx(), blame::yes, node_.now()); break;
      case outcome::discarded: box_.reject(holder, a.which, fx(), blame::no, node_.now()); break;
      case outcome::returned: box_.fail(holder, a.which, fx(), node_.now()); break;
      case outcome::released: box_.give_back(holder, a.which, fx(), blame::no, node_.now()); break;
      case outcome::unsent: box_.return_unsent(holder, a.which, node_.now()); break;
    }
  }

  void modify(consumer_id holder, const held_answer& answer) {
    // A timer cannot wait for an arbitrary time.
    constexpr std::chrono::milliseconds delay_max = std::chrono::years{10};
    const auto now = node_.now();
    auto change = *answer.change;
    if (change.due != 0 && (comes_back(answer.how) || change.due != rejected_mark))
      change.due = std::clamp(node_.clock.time_of(change.due), now, now + delay_max.count());
    if (box_.modify(holder, answer.which, change) || std::exchange(has_dropped_annotations_, true)) return;
    node_.log(node_context::severity::warning,
              port_.described + " drops new annotations while those of its modified messages take " +
                  std::to_string(node_.limits.annotations_max) + " bytes");
  }

  void set_sent_max(consumer_id id, std::uint64_t sent_max) {
    box_.set_sent_max(id, sent_max);
    if (auto* browser = find_browser(id)) browser->spec.sent_max = sent_max;
  }

  void send_reports() {
    const auto finish_drain = [this](consumer_id id) {
      const auto* browser = find_browser(id);
      const bool has_more = browser != nullptr ? !browser->is_done() && browser->spec.messages_left() != 0
                                               : box_.has_more_for(id);
      if (!has_more) set_sent_max(id, 0);
      return !has_more;
    };
    const auto available = [this](consumer_id id) -> std::uint64_t {
      if (const auto* browser = find_browser(id)) return std::min(box_.ready_count(), browser->unread_max());
      return rules_->single_active && box_.active_consumer() != id ? 0 : box_.ready_count();
    };
    peers_.send_reports(self_, {finish_drain, available});
  }

  // The response time is that of one message at a time, so that it costs a look for a batch.
  void watch(const delivery& d, std::int64_t now) {
    if (watched_.by != consumer_id{}) return;
    if (!box_.holds(d.to, d.at) || (records_ && peers_.is_answered_by_proxy(d.to)))
      return sample_wait(d, now);
    const auto came = arrivals_.time_of(d.at);
    watched_ = {d.to, d.at, actor_status::now(),
                came == 0 ? 0 : std::max<std::int64_t>(0, node_.now() - came)};
  }
  // The latency of a message that is fetched, or needs no acknowledgement, ends with its delivery. At most one
  // is sampled per millisecond.
  void sample_wait(const delivery& d, std::int64_t now) {
    if (std::exchange(wait_sampled_at_, now) == now) return;
    if (const auto came = arrivals_.time_of(d.at); came != 0) note_latency((now - came) * 1'000'000);
  }
  void note_latency(std::int64_t nanoseconds) {
    if (auto* const meter = port_.figures().meter()) meter->latency.note(nanoseconds);
  }
  void look_for_watched(const held_answer& answer) {
    const bool is_there = std::any_of(
        answer.which.begin(), answer.which.end(),
        [this](const sequence_range& r) { return r.first <= watched_.at && watched_.at <= r.last; });
    if (!is_there) return;
    const auto took = actor_status::now() - watched_.since;
    if (!comes_back(answer.how)) port_.response.note(took);
    if (answer.how == outcome::acknowledged) {
      const auto latency = took + watched_.waited * 1'000'000;
      node_.figures.until_acknowledged.note(latency);
      note_latency(latency);
    }
    watched_ = {};
  }

  void handle(fetch_message& request) {
    if (box_.is_paused()) [[unlikely]]
      return paused_fetches_.push_back(std::move(request));
    if (port_.is_quorum && rules_->single_active) {  // [amqp 43]
      refuse(request, refusal::kind::resource_locked,
             "cannot obtain access to locked " + port_.described +
                 ". basic.get operations are not supported by <<\"quorum\">> queues with single active "
                 "consumer");
      return;
    }
    peers_.consumer_of(peer_of(request.by, request.from), request.holder).acknowledges = request.acknowledges;
    // The answer may be lost with the lead, so a replicated queue keeps the message until the client's proxy has it.
    const bool holds = request.acknowledges || records_;
    fetched answer;
    last_used_ = node_.now();
    while (!box_.fetch(request.holder, holds, fx(), last_used_) && fx().load) load();
    if (fx().deliveries.empty()) {
      port_.figures().add(queue_event::found_empty);
    } else {
      answer.message = std::move(fx().deliveries.back());
      fx().deliveries.pop_back();
      if (recalls_) recalls_->mark_if_redelivered(*answer.message);
      if (node_.exporter != nullptr) export_delivery(origin_, *answer.message, arrivals_);
      sample_wait(*answer.message, last_used_);
      node_.counters.delivered->inc();
      port_.figures().add(request.acknowledges ? queue_event::fetched : queue_event::fetched_no_ack);
      if (answer.message->redelivered) port_.figures().add(queue_event::redelivered);
    }
    answer.remaining = box_.ready_count();
    if (!box_.known(request.holder)) peers_.forget(request.holder);
    publish_lengths();
    fault_site("mailbox.fetched", port_.described);
    self_->send(std::exchange(request.from, {}), reply{request.token, std::move(answer)});
    run();
  }

  void handle(purge_queue& request) { purge(request); }

  // --- transactions ---

  queue_holds& transactions() {
    if (!transactions_) {
      transactions_ = std::make_unique<queue_holds>(
          queue_holds::parts{port_, box_, reader(),
                             [this](consumer_id holder, const held_answer& a) { apply_committed(holder, a); },
                             [this](std::function<void()> then) { when_erased(std::move(then)); }});
    }
    return *transactions_;
  }

  void apply_committed(consumer_id holder, const held_answer& a) {
    if (a.how == outcome::acknowledged || !rules_->dead_letter_exchange) return apply(holder, a);
    if (a.change) modify(holder, a);
    box_.modify(holder, a.which, {.due = rejected_mark});
    apply(holder, {holder, a.how, a.which});
  }

  // A damaged queue only seems to be empty, so it cannot apply a transaction.
  void restore_transactions() {
    if (std::exchange(has_restored_transactions_, true) || node_.transaction_manager == nullptr ||
        port_.content == queue_port::content_state::damaged)
      return;
    const auto holds = node_.transaction_manager->holds_of(origin_.journal, port_.id);
    if (!holds.empty()) transactions().restore(holds, fx());
  }

  void handle(hold_changed& message) {
    if (message.hold->answers.empty()) return mailbox_actor::handle(message);
    transactions().on_changed(message.hold, fx());
    is_write_awaited_ = transactions_->awaits_write();
    // Locking stored messages changes no count and frees no consumer.
    if (message.hold->is == transaction_hold::stage::open && !is_write_awaited_)
      return transactions_->notify();
    run();
  }

  // --- consumers come and go ---

  // The rules by which consumers are chosen may ask for a steady clock, and for chance. On a test's node, both repeat
  // themselves.
  [[nodiscard]] std::chrono::nanoseconds clock_now() const {
    if (node_.simulated != nullptr) return std::chrono::milliseconds{node_.now()};
    return std::chrono::nanoseconds{actor_status::now()};
  }
  [[nodiscard]] std::uint64_t next_random() const {
    if (node_.simulated != nullptr) return node_.simulated->choose(UINT64_MAX);
    thread_local std::mt19937_64 random{std::random_device{}()};
    return random();
  }

  void handle(consume& request) {
    if (removal_asked_ && is_subscription_queue(origin_.name))
      return refuse(request, refusal::kind::not_found, port_.described + " is being deleted");
    if (request.link && !parcels().has_capacity_for(request.link->link)) {
      return refuse(request, refusal::kind::precondition_failed,
                    port_.described + " has reached its limit of " +
                        std::to_string(reserved_parcels::links_max) + " links");
    }
    if (!enter(request))
      return refuse(request, refusal::kind::access_refused, port_.described + " in exclusive use");
    fault_site("mailbox.consumer_added", port_.described);
    self_->send(std::exchange(request.from, {}), reply{request.token, done{}});
    run();
  }

  // False: the queue is in exclusive use.
  bool enter(consume& request) {
    if (request.consumer.browses()) {
      add_browser(request);
      return true;
    }
    if (request.link) return enter_link(request);
    // Other quorum queues ignore the flag [amqp 38].
    const bool exclusive =
        request.exclusive && (!port_.is_quorum || origin_.name.starts_with(durable_subscription_prefix));
    const bool taken =
        exclusive_consumer_ || (exclusive && (box_.consumer_count() > 0 || rules_->single_active));
    if (taken) return false;
    if (exclusive) exclusive_consumer_ = request.consumer.id;
    auto& consumer = peers_.enter(self_, request);
    consumer.acknowledges = request.consumer.acknowledges && !request.consumer.is_answered_by_proxy;
    note_consumer();
    if (request.limit) request.consumer.group = limits_.group_of(request.limit);
    box_.add_consumer(request.consumer);
    return true;
  }

  void note_consumer() {
    had_consumer_ = true;
    if (records_ && origin_.auto_delete) records_->note_consumer();
  }

  void handle(share_limit& request) {
    const auto group = limits_.group_of(request.limit);
    for (const auto id : request.consumers) {
      request.limit->enter(box_.join_group(id, group));
      if (auto* found = peers_.find(id); found != nullptr && found->request)
        found->request->limit = request.limit;
    }
    self_->send(std::exchange(request.from, {}), reply{request.token, done{}});
    run();
  }

  void handle(cancel_consumer& request) {
    noted_.give_back(request.consumer, box_);
    box_.cancel_consumer(request.consumer);
    forget_consumer(request.consumer);
    fault_site("mailbox.consumer_cancelled", port_.described);
    const auto from = std::exchange(request.from, {});
    // Who hears that the last consumer is gone finds no auto-delete queue any more [amqp 16].
    if (is_unused()) {
      cancellations_.push_back({from, request.token});
    } else {
      self_->send(from, reply{request.token, done{}});
    }
    run();
    remove_if_unused();
  }

  void handle(release_holders& message) {
    sequence_set failed;
    for (const auto& range : message.failed) failed.add(range);
    for (const auto id : message.holders) message.is_node_lost ? release_lost(id) : release(id, failed);
    run();
    remove_if_unused();
  }

  void release_ended() {
    const bool is_drained = port_.in.depth() == 0;
    for (const auto& one : std::exchange(ended_, {})) {
      if (is_drained || port_.status.handled >= one.behind)
        release_connection(one.down);
      else
        ended_.push_back(one);
    }
  }

  void release_connection(const caf::down_msg& down) {
    // A replicated queue may have held its last answers back.
    if (requests_) {
      while (auto* next = requests_->take_next(sequence_end)) handle_any(*next);
    }
    const auto consumers = peers_.remove(down);
    if (!consumers) return;
    for (const auto id : *consumers) release_lost(id);
    run();
    remove_if_unused();
  }

  // The consumer has ended without a `release_holders`. Its messages can have caused that only if its code ran in a node.
  void release_lost(consumer_id id) {
    release(id, box_.runs_in_node(id) ? sequence_set{{sequence{}, sequence_end}} : sequence_set{});
  }

  void release(consumer_id id, const sequence_set& failed) {
    noted_.give_back(id, box_);
    box_.release(id, failed, fx(), node_.now());
    forget_consumer(id);
    peers_.forget(id);
  }

  void forget_consumer(consumer_id id) {
    std::erase_if(browsers_, [id](const queue_browser& one) { return one.spec.id == id; });
    if (parcels_) parcels_->detach(id, node_.now());
    if (transactions_) transactions_->on_consumer_ended(id);
    if (watched_.by == id) watched_ = {};
    last_used_ = node_.now();
    if (exclusive_consumer_ == id) exclusive_consumer_.reset();
    if (auto* found = peers_.find(id)) {
      found->consuming = false;
      if (!box_.known(id)) peers_.forget(id);
    }
  }

  void tell_timeout(consumer_id id) {
    node_.counters.consumer_timeouts->inc();
    if (const auto* found = peers_.find(id)) self_->send(found->of->handle, consumer_cancelled{id, true});
    forget_consumer(id);
  }

  // --- browsers, which the mailbox does not count as consumers ---

  void add_browser(const consume& request) {
    peers_.enter(self_, request).acknowledges = false;
    browsers_.push_back({request.consumer, last_browsable()});
  }

  [[nodiscard]] sequence last_browsable() const noexcept {
    const sequence last{port_.last_sequence.load(std::memory_order_relaxed)};
    return records_ ? std::min(last, {box_.first_unwritten().value - 1}) : last;
  }

  [[nodiscard]] queue_browser* find_browser(consumer_id id) {
    const auto found = std::ranges::find_if(browsers_, [id](const auto& one) { return one.spec.id == id; });
    return found == browsers_.end() ? nullptr : &*found;
  }

  void serve_browsers(std::int64_t now) {
    scan_budget budget;
    std::vector<consumer_id> ended;
    for (auto& one : browsers_) {
      auto* known = peers_.find(one.spec.id);
      if (known == nullptr) continue;  // The queue is removed.
      // A browser with message credit finds the end by draining.
      const bool ends = !one.spec.uses_message_credit();
      if (!ends) one.last = last_browsable();
      auto copies = one.read(box_, reader(), budget, now);
      node_.counters.browsed->inc(static_cast<std::int64_t>(copies.size()));
      if (!copies.empty()) self_->send(known->of->handle, deliver{std::move(copies)});
      known->request->consumer = one.spec;  // A rebuilt queue continues from here.
      known->sent_count = one.spec.sent_count;
      if (ends && one.is_done()) ended.push_back(one.spec.id);
    }
    std::rotate(browsers_.begin(), browsers_.begin() + 1, browsers_.end());
    for (const auto id : ended) end_browser(id, /*is_complete=*/true);
    node_.counters.scanned->inc(static_cast<std::int64_t>(budget.count));
    if (budget.is_spent()) arm_expiry(now, now);
  }

  void end_browser(consumer_id id, bool is_complete) {
    self_->send(peers_.find(id)->of->handle,
                consumer_cancelled{.consumer = id, .is_browse_end = is_complete});
    forget_consumer(id);
  }

  // --- exactly-once links: mailbox/queue/reserved_parcels.hpp ---

  reserved_parcels& parcels() {
    using survivors = reserved_parcels::survivors;
    const auto stored = records_ ? survivors::all : port_.durable ? survivors::persistent : survivors::none;
    // The generator of this thread has a seed of only 32 bits.
    if (!parcels_)
      parcels_ = std::make_unique<reserved_parcels>(box_, reader(), stored,
                                                    next_random() ^ static_cast<std::uint64_t>(node_.now()));
    return *parcels_;
  }

  void restore_parcels() {
    if (!stored_parcels_.empty()) parcels().restore(std::exchange(stored_parcels_, {}), node_.now());
  }

  // The link's earlier consumer may belong to a connection that was cut.
  bool enter_link(const consume& request) {
    const bool takes = request.link->what == link_request::mode::take;
    if ((takes && exclusive_consumer_) || is_retiring()) return false;
    if (const auto earlier = parcels().consumer_of(request.link->link)) end_link_consumer(*earlier);
    peers_.enter(self_, request);
    if (takes) note_consumer();
    parcels_->attach(request.consumer, *request.link, fx());
    return true;
  }

  void end_link_consumer(consumer_id id) {
    self_->send(peers_.find(id)->of->handle, consumer_cancelled{.consumer = id, .is_browse_end = true});
    release(id, {});
  }

  // The parcel itself is counted as one message elsewhere.
  void acknowledge_parcels(const held_answer& answer) {
    const auto count = answer.how == outcome::acknowledged ? parcels_->acknowledge(answer.which, fx()) : 0;
    if (count == 0) return;
    port_.figures().add(queue_event::acknowledged, count - 1);
    node_.counters.acknowledged->inc(static_cast<std::int64_t>(count - 1));
  }

  // --- removal ---

  void handle(delete_queue& request) {
    const bool has_condition = request.if_unused || request.if_empty;
    if (port_.is_quorum && has_condition && !is_subscription_queue(origin_.name)) {  // [amqp 13]
      refuse(request, refusal::kind::not_implemented,
             "cannot delete " + port_.described + ". queue.delete operations with " +
                 (request.if_unused ? "if-unused" : "if-empty") +
                 " flag set are not supported by quorum queues");
      return;
    }
    constexpr auto failed = refusal::kind::precondition_failed;
    if (request.if_unused && box_.consumer_count() > 0)
      return refuse(request, failed, port_.described + " in use");
    if (request.if_empty && (box_.ready_count() > 0 || dead_letters_.some_find_no_place()))
      return refuse(request, failed, port_.described + " not empty");
    deletions_.push_back({std::exchange(request.from, {}), request.token});
    ask_for_removal();
  }

  // An auto-delete queue goes with its last consumer, once it had one [amqp 16].
  [[nodiscard]] bool is_unused() const noexcept {
    return origin_.auto_delete && had_consumer_ && box_.consumer_count() == 0 && !is_retiring();
  }
  void remove_if_unused() {
    if (is_unused()) ask_for_removal();
  }
  // When the queue will have been without use for as long as its rules allow.
  [[nodiscard]] std::optional<std::int64_t> unused_at() const override {
    if (!rules_->expires || box_.consumer_count() != 0 || removal_asked_ || is_retiring())
      return std::nullopt;
    return last_used_ + rules_->expires->count();
  }
  void answer_cancellations() {
    for (const auto& w : std::exchange(cancellations_, {})) self_->send(w.from, reply{w.token, done{}});
  }

  void ask_for_removal() {
    if (std::exchange(removal_asked_, true)) return;
    if (const auto vhost = origin_.vhost.lock()) {
      vhost->post(queue_removal{port_.shared_from_this(), {port_.id, origin_.name}});
    }
  }

  // A connection may still route by an older snapshot, or have asked before it heard. From here on, the port answers.
  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    removed_ = true;
    port_.close_to_others();  // before anybody hears of it
    const auto count = box_.ready_count();
    for (const auto& w : std::exchange(deletions_, {}))
      self_->send(w.from, reply{w.token, messages_removed{count}});
    answer_cancellations();
    if (requests_) requests_->answer_as_removed();
    for (const auto& request : std::exchange(paused_fetches_, {})) removed_queue{port_.described}(request);
    if (const auto ended = std::move(transactions_))
      ended->reject_all({refusal::kind::not_found, "no " + port_.described});
    unlist_bin();
    remove();
  }

  void handle(queue_not_removed& message) {
    removal_asked_ = false;
    for (const auto& w : std::exchange(deletions_, {})) self_->send(w.from, reply{w.token, message.why});
    answer_cancellations();
    if (node_.schema != nullptr) remove_if_unused();  // until the cluster has a majority again
  }

  // --- a group adopts the queue: succession.hpp ---

  [[nodiscard]] bool is_retiring() const noexcept { return port_.retires != queue_port::retirement::none; }

  // A retirement would cancel a browser, and wait for a transaction.
  void pause_if_asked() {
    auto asked = queue_port::pause_state::asked;
    if (port_.pause.load(std::memory_order_relaxed) != asked) [[likely]]
      return;
    if (box_.held_count() != 0 || !browsers_.empty() || (transactions_ && !transactions_->empty())) return;
    if (port_.pause.compare_exchange_strong(asked, queue_port::pause_state::paused)) box_.pause(true);
  }

  void resume() {
    box_.pause(false);
    for (auto& request : std::exchange(paused_fetches_, {})) handle(request);
    run();
  }

  void retire() {
    // A browser would start from the beginning at the new port, so it is cancelled instead.
    while (!browsers_.empty()) end_browser(browsers_.back().spec.id, /*is_complete=*/false);
    const auto consumers = peers_.consumer_ids();
    noted_.give_all_back(box_);
    for (const auto id : consumers) box_.cancel_consumer(id);
    // Acknowledgements that wait in the inbox still count.
    if (port_.retires == queue_port::retirement::announced || port_.in.depth() != 0) return run();
    for (const auto id : consumers) {
      box_.release(id);
      peers_.send_to_successor(self_, id);
    }
    for (auto& request : std::exchange(paused_fetches_, {})) port_.post(std::move(request));
    // The record stays as it is, so the successor reserves the same messages again.
    if (const auto reserved = std::move(parcels_)) {
      for (const auto id : consumers) reserved->detach(id, 0);
      reserved->release_detached(INT64_MAX);
    }
    box_.store_ready();
    box_.store_parked();
    run();
    if (transactions_ && !transactions_->empty()) return;
    if (!writer_.is_free() || box_.has_unsent() || removal_asked_) return;
    const auto past = box_.deliveries_so_far();
    port_.delivered_up_to =
        past.returned.empty() ? past.doubtful_up_to : std::max(past.doubtful_up_to, past.returned.back().at);
    if (!end_retirement(port_)) return;
    removed_ = true;
    remove();
  }

  // --- a replicated queue gets its lead, and loses it ---

  [[nodiscard]] bool is_open() const noexcept { return !requests_ || requests_->is_open(); }
  // No request waits for messages that find no room on the disk.
  [[nodiscard]] sequence first_awaited() const noexcept {
    return writer_.is_waiting() ? sequence_end : box_.first_unwritten();
  }

  void handle(take_over& message) {
    if (const auto recovered = std::move(recovered_)) weigh_notes(*recovered, message.of.get());
    restore_transactions();
    restore_parcels();
    if (message.of) {
      auto& holders = message.of->holders;
      if (rules_->single_active)
        std::stable_partition(holders.begin(), holders.end(), [](const auto& h) { return !h.held.empty(); });
      for (auto& holder : holders) take_on(holder);
      for (const auto& answer : message.of->answers) take_on(answer);
      message.of.reset();
    }
    box_.restore_delays(reader(), node_.now());
    run();
    remove_if_unused();
  }

  // A message may have ended its consumer's machine, and the leader with it [amqp 49]. So if no consumer is left, the first
  // deliveries are noted as after a crash; consumers that go on wait for no note. A noted delivery has not failed if it is claimed.
  void weigh_notes(recovered_mailbox& recovered, const claims* claimed) {
    const bool is_deserted = claimed == nullptr || claimed->holders.empty();
    if (!is_deserted) {
      if (!recovered.deliveries) return;
      sequence_set held;
      for (const auto& holder : claimed->holders) {
        for (const auto& range : holder.held) held.add(range);
      }
      auto known = std::make_shared<past_deliveries>(*recovered.deliveries);
      for (auto& one : known->returned) one.out = one.out && !held.contains(one.at);
      recovered.deliveries = std::move(known);
    }
    box_ = mailbox{port_.durable, node_.limits, recovered, *rules_};
    box_.hand_out_written_only();
    box_.replicate(/*may_end_node=*/is_deserted);
  }

  void take_on(claims::holder& holder) {
    auto& request = holder.as;
    const auto id = request.consumer.id;
    // Its node was cut off, and is back before the queue has heard of the end of its earlier connection.
    if (peers_.find(id) != nullptr) release(id, {});
    if (holder.consumes && !enter(request)) self_->send(request.from, consumer_cancelled{id});
    claim(id, holder.held);
    if (box_.known(id)) peers_.consumer_of(peer_of(request.by, request.from), id);
    if (!request.limit || request.consumer.is_answered_by_proxy) return;
    for (const auto& r : holder.held) request.limit->enter(r.last.value - r.first.value + 1);
  }

  void take_on(const held_answer& answer) {
    if (comes_back(answer.how) && !answer.change) {
      if (box_.known(answer.holder)) transactions().on_deliveries_lost(answer.holder, answer.which);
      return;
    }
    if (parcels_) acknowledge_parcels(answer);
    constexpr consumer_id nobody{};
    claim(nobody, answer.which);
    if (answer.change) {
      modify(nobody, answer);
      modify(answer.holder, answer);  // It may have got the message again.
    }
    // The earlier leader may have counted the delivery already.
    if (comes_back(answer.how)) return box_.return_unsent(nobody, answer.which, node_.now());
    if (answer.how == outcome::acknowledged) return box_.acknowledge(nobody, answer.which, fx());
    box_.reject(nobody, answer.which, fx(), answer.how == outcome::rejected ? blame::yes : blame::no);
  }

  void claim(consumer_id holder, const std::vector<sequence_range>& which) {
    box_.claim(holder, which, reader(), node_.now());
  }

  // The node's bin lists the entries of the queues that it leads.
  void list_bin() {
    const auto entries = node_.store.replicas().bin_of(port_.id);
    if (!entries)
      return node_.on_store_failure("cannot read from the store: " + port_.described + ": " +
                                    entries.error().text);
    node_.bin.remove_all_of(port_.id);
    for (const auto& entry : *entries) node_.bin.add(entry);
    has_listed_bin_ = true;
  }
  void unlist_bin() {
    if (records_ && (has_listed_bin_ || repairs_)) node_.bin.remove_all_of(port_.id);
  }

  void handle(finish_queue& message) {
    if (is_open()) return mailbox_actor::handle(message);
    if (writer_.finish(message)) self_->quit();
  }

  void handle(journal_lead_lost& message) {
    if (requests_) requests_->drop();
    transactions_.reset();
    unlist_bin();
    mailbox_actor::handle(message);
  }

  std::vector<recorded_parcel> stored_parcels_;  // until the mailbox is open
  const bool has_dead_suffix_ = origin_.name.ends_with(".dead");
  std::unique_ptr<unhandled_letters> unhandled_;  // null unless it has the dead letters of a kind
  std::unique_ptr<leader_requests> requests_;     // null: the queue is not replicated
  // A replicated queue with a delivery limit keeps this until its claims come.
  std::unique_ptr<recovered_mailbox> recovered_;
  std::unique_ptr<queue_holds> transactions_;  // null until it is needed
  bool has_restored_transactions_ = false;
  std::optional<consumer_id> exclusive_consumer_;
  std::vector<consumer_id> late_;        // whose time for an answer is over, in this run
  std::vector<queue_browser> browsers_;  // in the order of their turns
  bool had_consumer_ = false, has_listed_bin_ = false, has_dropped_annotations_ = false;
  struct watched_delivery {
    consumer_id by{};  // none: nothing is watched
    sequence at{};
    std::int64_t since = 0;   // steady clock, nanoseconds
    std::int64_t waited = 0;  // before it was handed out, in milliseconds
  };
  watched_delivery watched_;
  std::int64_t wait_sampled_at_ = 0;
  struct ended_connection {
    caf::down_msg down;
    std::uint64_t behind = 0;  // it counts when the actor has handled so many messages
  };
  std::vector<ended_connection> ended_;
  std::vector<waiting_request> deletions_, cancellations_;
  std::vector<fetch_message> paused_fetches_;
  bool removal_asked_ = false;
};

}  // namespace

std::unique_ptr<mailbox_logic> make_queue_logic(queue_port& port, const recovered_mailbox& recovered) {
  return std::make_unique<queue_actor>(port, recovered);
}

}  // namespace posthorn
