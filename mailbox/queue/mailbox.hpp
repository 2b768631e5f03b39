// A mailbox is the state of a queue: messages in order, who holds which, and which changes must become durable.
//
// A plain value. Commands go in, with every choice that chance or a clock would make; effects come out. The same
// commands give the same effects on every node. The actor around it runs the effects: it hands deliveries to the
// consumers' connections, settlements to the publishers' connections, and journal batches to the journal.
//
// A message goes through these states, always forward but for a return:
//
//   arrived --> ready --> held by a consumer --> gone (acknowledged, rejected)
//                 ^______________|  (returned: rejected with requeue, its holder is gone)
//
// and, at its own pace, if it has to survive:
//
//   unsent --> sent (in the batch that the journal is writing) --> stored
//
// A message that is gone while it is unsent is never written ("elided"), and its publisher is answered at once.
//
// How often deliveries failed is counted in memory. Where there is a limit, it is written with the batch that follows, so
// that it outlives a crash. Nobody knows then which messages a consumer had when the node ended; so the first messages that
// go out after a crash wait until it is written that they do. Should the node be killed again, that counts as a failure.
//
// `mailbox_rules` has what the queue's arguments ask for: messages expire at the head, the oldest give way or the newest
// are refused when there are too many, and what was given back too often goes. A message leaves only for a reason in
// departure.hpp. Any other becomes a dead letter, as all do if there is a dead-letter exchange. It stands aside until its owner
// has a place for a copy. That copy is written in the transaction that erases it here, and its publisher hears of it no earlier.
//
// A consumer that ends may have held many messages, of which it has worked on one. So only the first uses up its delivery limit.
//
// A queue with priorities stands in levels: the messages of one level are in order, and no message goes before one of a
// higher level is gone. A level is what a queue without priorities is as a whole, its part that is only in the store
// included. The level is in the message's properties, so that nothing else has to be stored: what the store counted for
// each priority (`recovered_mailbox`) says which levels there are, and what is read back is told apart by its own.
//
// Who gets a message is the next in turn of those that can take it, unless the queue or a consumer asks for more; see
// `consumer_order`.
//
// Invariants (the tests name them):
//   I1  Messages of one publisher and level that were never returned are delivered in the order of their sequences.
//   I2  A publish is settled exactly once: when it is stored or gone, or at once if it need not survive.
//   I3  Every message is in one state: ready, held, or gone. ready_count and held_count say how many.
//   I4  At most one journal batch is under way. What it wrote and is now gone is erased by a later batch.
//   I5  A batch never erases what it appends, so that either half can be written alone.
//   I6  Memory for bodies that the journal has stored does not exceed `resident_max`, whatever the backlog.
//   I7  A dead letter is erased and settled by the first batch that is taken after it was routed, and that batch `moves`.
//   I8  Only `forget` makes a message gone, and it counts each that nobody has acknowledged.
//
// The code stands in parts: mailbox.cpp has how a mailbox begins and how messages come in; _dispatch how they go out;
// _holders has consumers, their answers, and how long they may take; _aside has messages that are neither ready nor held;
// _journal what becomes durable; _memory what is only in the store for want of memory; _repair what operators do;
// _replicated what only the leader of a replicated mailbox does; _selection serves consumers with a selector;
// _modified keeps the annotations and delays that consumers add; _transactions locks and admits messages.
//
// Time      is told by the caller, in milliseconds since 1970. A message that expires in the very millisecond in which it
//           comes reaches a consumer that waits for it; nobody gets it later, in that millisecond or after it.
// Threads   none of its own; whoever owns it calls it from one thread at a time.
#pragma once

#include "base/ring.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/balance.hpp"
#include "mailbox/queue/consumer_order.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/departure.hpp"
#include "mailbox/queue/held_answer.hpp"
#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "mailbox/queue/mailbox_rules.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"
#include "mailbox/queue/seen_message.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

class kept_messages;
class refused_sends;

// ----------------------------------------------------------------------------------------------------------------

class mailbox {
public:
  // `durable`: persistent messages are journaled. A mailbox that is not durable writes only what memory cannot hold.
  mailbox(bool durable, mailbox_limits limits, const recovered_mailbox& recovered = {},
          mailbox_rules rules = {});
  mailbox(std::shared_ptr<const mailbox_rules> rules, bool durable, mailbox_limits limits,
          const recovered_mailbox& recovered);

  // A policy has set other rules. The mailbox keeps its type, its priorities, and whether one consumer gets all. Messages
  // that are there already expire when they would have; those that are too many now go with the next `dispatch`. Another
  // rule of dispatch begins as if all consumers had just come, in the order in which they did; of a hash, messages that are
  // held keep their keys where they are as far as their bodies are in memory.
  void change_rules(mailbox_rules rules, std::int64_t now = 0);

  // From now on, nobody gets a message that has to survive before a batch that has it is committed. For a journal that another
  // node may take over: a message that was handed out must not be missing there.
  void hand_out_written_only() noexcept { hands_out_unwritten_ = false; }
  // The mailbox has just been made from what an earlier leader committed, and all of that may have been delivered. It writes
  // every message and every count of deliveries. Unless its consumer `may_end_node`, no delivery waits for a note.
  void replicate(bool may_end_node);
  // Its predecessor is known to have delivered no message behind this one. Call it before the first delivery.
  void limit_doubts(sequence up_to) noexcept { doubtful_up_to_ = std::min(doubtful_up_to_, up_to); }

  // Takes the messages in order, or refuses them; hands out nothing yet (see `dispatch`), unless it could not take
  // another one otherwise. The length and size limits reject no message if `is_admitted`.
  void publish(std::span<arrival> messages, effects& out, std::int64_t now = 0, bool is_admitted = false);

  // The next messages get this sequence and those behind it: the ones before it were given to senders who store their
  // messages themselves.
  void skip_to(sequence next) {
    if (next_ < next) [[unlikely]]
      give_away(next);
  }
  // These messages are in the store already, with sequences that were skipped.
  void arrive(std::span<loaded_message> messages);
  // The same, but the limits apply to the dead letters among them. Those that do not fit are dead letters here, too.
  void offer(std::span<loaded_message> messages, effects& out, std::int64_t now);

  // Hands ready messages to consumers that can take them, turn by turn; what then stands at the head and has expired, or is
  // too many, goes. What is too many because messages came back goes before anything is handed out. When it needs a message
  // that is only in the store, it stops and asks for it in `out.load`; the caller answers with `on_loaded` and calls again.
  void dispatch(effects& out, std::int64_t now = 0);
  void on_loaded(std::span<loaded_message> messages);

  // One ready message for `holder`, delivered into `out`. False: there is none, or `out.load` asks for it first. What then
  // stands at the head and has expired, goes, as far as it is in memory, so that it is not counted any more.
  bool fetch(consumer_id holder, bool acknowledges, effects& out, std::int64_t now = 0);

  // When something happens by itself, for which `dispatch` is to be called, in milliseconds since 1970; none: nothing does.
  // The message at the head expires (those behind it wait), one that stands aside is ready again, a dead letter is tried
  // again, or a consumer has taken too long. A time long past: only `dispatch` can find out.
  [[nodiscard]] std::optional<std::int64_t> next_expiry() const;
  // Does what `dispatch` does at its end: drops the messages that have expired or are too many. May ask in `out.load`, as
  // `dispatch` does.
  void expire(std::int64_t now, effects& out);

  void add_consumer(const consumer_spec& spec);
  // Brings the time and chance for the commands that follow, as some rules of dispatch need them: `now` counts from a
  // moment that stays the same, `random` is any of the 2^64 numbers, all as likely.
  void observe(std::chrono::nanoseconds now, std::uint64_t random) noexcept {
    if (order_) order_->observe(now, random);
  }
  // Whether `observe` changes anything.
  [[nodiscard]] bool observes() const noexcept { return order_ != nullptr; }
  // The consumer gets no more deliveries. It goes on holding what it holds, until `release`.
  void cancel_consumer(consumer_id id);
  // A holder is gone: all that it held goes back to where it stood, in order. Those that were delivered too often go;
  // without effects, nobody is blamed.
  void release(consumer_id id, effects& out, blame why = blame::yes, std::int64_t now = 0);
  // The same, but only the messages in `failed` count as failed deliveries. Of a consumer's, all but the first are excused.
  void release(consumer_id id, const sequence_set& failed, effects& out, std::int64_t now);
  void release(consumer_id id);
  // `bytes` more may be on their way to it.
  void grant(consumer_id id, std::int64_t bytes);
  // So many bytes may be on their way to it from now on, whatever was granted before.
  void set_credit(consumer_id id, std::int64_t bytes);
  void set_sent_max(consumer_id id, std::uint64_t sent_max);
  // Returns true if the consumer has message credit, and ready messages wait only for its byte credit or its selector.
  [[nodiscard]] bool has_more_for(consumer_id id) const;

  // A holder enters a group, if it was in none. Says how many messages it holds by now; 0, too, if it is not there.
  std::uint64_t join_group(consumer_id id, std::uint32_t group);
  // A group is there as long as one of its holders is.
  [[nodiscard]] bool has_group(std::uint32_t group) const { return groups_.contains(group); }
  // How many of the ready messages, and of so many more that come, a group could get if it had room without end.
  [[nodiscard]] std::uint64_t wanted_room(std::uint32_t group, std::uint64_t coming = 0) const;
  // So many messages may go to a group from now on. Each that is handed out takes one; answers give none back.
  void set_room(std::uint32_t group, std::uint64_t count);
  [[nodiscard]] std::uint64_t room(std::uint32_t group) const;

  // After a restart of the actor around it: the mailbox was made from what the store has, and `as.id` still holds
  // these messages, which were read from the store. They go from ready to held; those that are not ready (any more)
  // are skipped. A holder that is not there is made, but it does not consume.
  void claim(const consumer_spec& as, std::span<loaded_message> messages, std::int64_t now = 0);
  // Does the same, and reads the messages itself, about 1 MiB at a time.
  using store_reader = std::function<std::vector<loaded_message>(const load_request&)>;
  void claim(consumer_id id, std::span<const sequence_range> which, const store_reader& read,
             std::int64_t now);

  // `dispatch` skips consumers with a selector. While there are any, the owner calls `select` before and after it.
  // The first call skips those that a plain consumer outranks. If work is left, `next_expiry` is in the past.
  [[nodiscard]] bool has_selectors() const noexcept { return selection_ != nullptr; }
  enum class select_pass : bool { before_dispatch, after_dispatch };
  void select(select_pass pass, scan_budget& budget, const store_reader& read, effects& out,
              std::int64_t now);
  // Occasionally frees the record of which messages selectors have taken. The store must have applied all
  // erasures of the committed batches.
  void forget_selected();

  // Messages that the holder does not hold (any more) are skipped.
  void acknowledge(consumer_id holder, std::span<const sequence_range> which, effects& out);
  // Like an acknowledgement, but what became of the messages is written with the next batch, which then `moves`: their
  // publishers hear of it no earlier.
  void finish(consumer_id holder, std::span<const sequence_range> which, effects& out);
  // No message will be written under this sequence, which another mailbox had reserved.
  void forget_reserved(sequence at) { take_given(at); }
  // Like an acknowledgement, after the batch of another mailbox has erased the messages from the store.
  void acknowledge_erased(consumer_id holder, std::span<const sequence_range> which, effects& out);
  // The messages become dead letters if there is an exchange for that, or if they have the `rejected_mark` and have not expired.
  // With blame, it is a failed delivery of which they tell.
  void reject(consumer_id holder, std::span<const sequence_range> which, effects& out, blame why = blame::no,
              std::int64_t now = 0);
  // The messages go back to where they stood. Those that were delivered too often go; without effects, nobody is blamed.
  void give_back(consumer_id holder, std::span<const sequence_range> which, effects& out,
                 blame why = blame::yes, std::int64_t now = 0);
  void give_back(consumer_id holder, std::span<const sequence_range> which);
  // Gives back messages whose deliveries the client reports as failed. Clients also say that of all that they have prefetched
  // when they stop. So if the consumer ends before its next acknowledgement, all but its first message are excused.
  void fail(consumer_id holder, std::span<const sequence_range> which, effects& out, std::int64_t now);
  // Requeues messages that never reached their client, without counting a delivery.
  void return_unsent(consumer_id holder, std::span<const sequence_range> which, std::int64_t now);

  // From now on, the consumer applies the delivery limit itself, and may have another one for each message.
  void leave_limit_to_consumer();
  // The messages become dead letters, as at the delivery limit.
  void give_up(consumer_id holder, std::span<const sequence_range> which, effects& out, blame why);
  // Counts a failed delivery. The messages are ready again at `due`, whatever the rules say.
  void retry_at(consumer_id holder, std::span<const sequence_range> which, std::int64_t due);

  // Modifies held messages, before they are requeued or rejected. The annotations are merged with earlier ones, or replace
  // them if both do not fit. Returns false if `annotations_max` has made it leave out annotations.
  bool modify(consumer_id holder, std::span<const sequence_range> which, const modification& change);
  // Returns the message with the annotations that consumers have added.
  [[nodiscard]] envelope_ptr annotated(sequence at, envelope_ptr message) const;
  // Sets aside the recovered messages that are still delayed. Call it before the first `dispatch`.
  void restore_delays(const store_reader& read, std::int64_t now);
  // Returns true if a modification may not be in a batch yet.
  [[nodiscard]] bool has_unsent_modifications() const noexcept {
    return book_ && !book_->modified.empty() && !book_->counts_changed.empty();
  }

  // The messages go from `holder` to `aside`, who consumes nothing: they go on being held, and `holder` has room for
  // others. No one is blamed, and nothing is written.
  void set_aside(consumer_id holder, consumer_id aside, std::span<const sequence_range> which);

  // The held message waits like a delayed one, until `end_deferral` or its expiry. No delivery is counted, and nothing is
  // written, so it is ready after a restart. `look` can pass over any number of hidden messages in one step.
  void defer(consumer_id holder, sequence at, bool is_hidden);
  // Makes the message ready if it is deferred.
  void end_deferral(sequence at);
  // Returns true if a message that was once handed out is held, has come back, or waits for a time.
  [[nodiscard]] bool is_outstanding(sequence at);

  // A transaction locks held messages until its outcome is known. If their consumer answers them, times out or is
  // released meanwhile, they only move to this holder.
  static constexpr consumer_id detached_holder{UINT64_MAX};
  struct locked_messages {
    std::vector<sequence_range>
        stored;  // The store has these once `first_unwritten` is beyond `last_unwritten`.
    sequence last_unwritten;
  };
  // Locks nothing and returns nullopt if a message is not held by its consumer, is locked, or is named twice.
  [[nodiscard]] std::optional<locked_messages> lock(std::span<const held_answer> answers);
  // After a restart, it locks those of the messages that are ready. They are detached.
  void lock_ready(std::span<const sequence_range> which, const store_reader& read, std::int64_t now);
  void unlock(consumer_id id, std::span<const sequence_range> which);
  // Acknowledges locked messages after another batch has erased `locked_messages::stored`.
  void forget_locked(consumer_id id, std::span<const sequence_range> which, effects& out);
  // This many messages and bytes have not arrived yet, but count when a publish is checked against the limits.
  void set_reserved(std::uint64_t count, std::uint64_t size) noexcept;
  // Returns true if the limits would reject none of these messages.
  [[nodiscard]] bool admits(std::span<const message_size> messages) const;

  // The outcome for a dead letter that `waits`: its copies go with the next batch, in which it is erased; or there is no
  // queue that takes it, and it comes out again after a while. Neither may be said of any other message. An owner that wants
  // no copy says `why`.
  void on_dead_letter_routed(sequence at, effects& out, departure why = departure::dead_lettered);
  void on_dead_letter_unroutable(sequence at, std::int64_t now);

  // Returns how many messages have left without an acknowledgement since the last call.
  [[nodiscard]] std::vector<departure_count> take_departures() noexcept {
    return std::exchange(departed_, {});
  }

  // Makes all messages ready that wait for their retry.
  void end_delays();

  // Forgets all ready messages and those that stand aside for a time, and says how many they were.
  std::uint64_t purge(effects& out);

  // Gives up to `count_max` messages from this sequence on, whatever their state, and about 1 MiB at most. Changes nothing.
  [[nodiscard]] message_page look(sequence from, std::size_t count_max, const store_reader& read,
                                  bool skips_hidden = false) const;
  // These messages, which `look` has just shown as waiting, leave; the next batch `moves`. Messages in the bin stay in the
  // store, or get there, and the mailbox neither reads nor erases them.
  enum class keep : bool { nowhere, in_bin };
  taken_messages take_out(std::span<const seen_message> messages, keep where, effects& out);
  // The messages that `purge` would forget go into the bin.
  taken_messages bin_all();
  // Messages of the bin are ready again, in the order of their sequences; `counted` is what the store has of them. False:
  // something has to be written first, and the caller asks again after the next batch.
  [[nodiscard]] bool restore_from_bin(const sequence_set& which, const recovered_mailbox& counted);
  // Messages of the bin are erased with the next batch. No batch may be under way. So many count as purged.
  void erase_from_bin(const sequence_set& which, effects& out, std::uint64_t count = 0);
  // The ready messages that need not survive are written all the same.
  void store_ready();
  // So are those that stand aside.
  void store_parked();
  // So are all, including the held ones.
  void store_all();
  // Returns what a mailbox that is made anew from the store needs in order to count on. `change.due` is set for the messages
  // that wait for a retry. The new mailbox gets those times through `restore_retry`, not through its constructor.
  [[nodiscard]] past_deliveries deliveries_so_far() const;
  void restore_retry(sequence at, std::int64_t due, const store_reader& read);
  // Returns true if the store says that a held message is out, so that the next start would count a failure for it.
  [[nodiscard]] bool has_noted_deliveries() const;
  // No batch is under way, and no message up to this one waits for a batch.
  [[nodiscard]] bool is_written_up_to(sequence last) const noexcept;

  // The owner has something to write with the next batch, which therefore `moves`, even if nothing else is in it.
  void demand_batch();
  // The next batch for the journal, empty when there is nothing to write or one is under way. The oldest come first.
  journal_batch take_batch(batch_limits max = {});
  // The same without new messages, which wait for a later batch.
  [[nodiscard]] journal_batch take_erasures(batch_limits max = {});
  // The last batch of all, when the node stops and nobody consumes any more: it tells the next start about deliveries.
  // Empty when there is no message that it could be about.
  journal_batch take_last_batch();
  // The batch under way is stored.
  void on_committed(effects& out);
  // This part of the batch under way was not written and will not be: it is unsent again. All of its appends come back, or
  // none; its erasures come back unless they were written. If it `moves` still, the copies of its dead letters were not
  // written either, nor the erasures, and the next batch is theirs.
  void on_not_committed(journal_batch unwritten, effects& out);

  // Only a replicated mailbox is asked these three. `on_committed` will settle these publishes.
  [[nodiscard]] std::vector<settlement> settled_by_batch() const;
  // The next batch would erase up to so many messages, and do nothing else.
  [[nodiscard]] bool only_erases(std::uint64_t count_max) const noexcept;
  // It is `sequence_end` when every message is committed.
  [[nodiscard]] sequence first_unwritten() const noexcept;

  // Sets how much it may keep in memory; applied with the next messages that come.
  void limit_memory(std::size_t resident_max) noexcept {
    limits_.resident_max = resident_max;
    held_max_ = std::max(held_max_, resident_max);
  }

  // While it is paused, consumers get no message, as if they were at their limits.
  void pause(bool is_paused) noexcept { is_paused_ = is_paused; }
  [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }

  // More is at hand than may be, and what can go to the store is on its way.
  [[nodiscard]] bool waits_for_memory() const noexcept {
    return resident_ - held_resident_ > limits_.resident_max && (under_way_ || has_unsent());
  }

  // The mailbox goes: nobody waits for what becomes of its messages.
  void settle_all(effects& out);

  [[nodiscard]] bool batch_under_way() const noexcept { return under_way_; }
  [[nodiscard]] bool has_unsent() const noexcept;
  // Something is gone whose erasure is not in a batch yet.
  [[nodiscard]] bool has_unsent_erasures() const noexcept { return !erasures_.empty(); }
  [[nodiscard]] std::uint64_t ready_count() const noexcept;
  // Some ready message may have to come from the store.
  [[nodiscard]] bool may_load() const noexcept {
    return levels_ != nullptr || lane_.hole.count != 0 || !returned_.empty();
  }
  [[nodiscard]] std::uint64_t ready_size() const noexcept { return ready_size_; }  // bytes of bodies
  // The ready message whose turn is next; none: there is none.
  [[nodiscard]] std::optional<sequence> next_in_turn() const noexcept;
  // Returns that message, or null if there is none or it is only in the store.
  [[nodiscard]] const envelope* next_in_memory() const noexcept;
  // Returns true if a message of the highest priority level can be delivered now.
  [[nodiscard]] bool has_urgent() const noexcept;
  // Returns a lower bound for the sequences of all messages, in any state.
  [[nodiscard]] sequence oldest() const;
  [[nodiscard]] std::uint64_t held_count() const noexcept { return held_count_; }
  // The number of non-persistent messages that exist only in memory. It visits every entry.
  [[nodiscard]] std::uint64_t memory_only_count() const noexcept;
  // All messages, whether they are ready, held or stand aside; and their bodies.
  [[nodiscard]] std::uint64_t whole_count() const noexcept {
    return ready_count() + held_count_ + (book_ ? book_->parked.size() : 0);
  }
  [[nodiscard]] std::uint64_t whole_size() const noexcept {
    return ready_size_ + held_size_ + (book_ ? book_->parked_size : 0);
  }
  [[nodiscard]] std::size_t consumer_count() const noexcept { return consumer_count_; }
  // These are neither ready nor held: messages that came back and stand aside for a time, and dead letters that no queue
  // takes yet.
  [[nodiscard]] std::uint64_t delayed_count() const noexcept {
    return book_ ? book_->parked.size() - book_->dead_count : 0;
  }
  [[nodiscard]] std::uint64_t waiting_dead_count() const noexcept { return book_ ? book_->dead_count : 0; }
  // The count that clients are told. In a quorum queue with a single active consumer, only that one counts [amqp 52]; and
  // every quorum queue counts cancelled consumers, as long as they hold something, and each message that was fetched.
  [[nodiscard]] std::size_t told_consumer_count() const noexcept;
  // Returns true if no message is ready, and a consumer whose priority is not negative could take one.
  [[nodiscard]] bool has_starved_consumer() const noexcept;
  // The consumer that gets all, if the queue has a single active consumer.
  [[nodiscard]] std::optional<consumer_id> active_consumer() const noexcept {
    return order_ ? order_->active() : std::nullopt;
  }
  [[nodiscard]] std::size_t resident_size() const noexcept {
    return resident_;
  }  // bytes of memory for messages
  [[nodiscard]] bool known(consumer_id id) const { return holders_.contains(id); }
  [[nodiscard]] bool runs_in_node(consumer_id id) const {
    return known(id) && holders_.at(id)->spec.runs_in_node;
  }
  [[nodiscard]] bool holds(consumer_id id, sequence at) const;

private:
  // A message that need not survive is written only for want of memory, and must then be erased when it is gone.
  enum class kept : std::uint8_t {
    journaled,  // it has to survive: sent_last_ and sent_ say how far it is
    in_memory,
    being_stored,
    in_store,
    gone,  // settled while it stood between others in a ring
  };
  struct entry {
    sequence at{};
    envelope_ptr message;         // null: only in the store
    std::int64_t expires_at = 0;  // 0: never
    std::uint32_t size = 0;       // of the body, in bytes
    std::uint16_t since = 0;      // when it was handed out, in units of its holder's; see `time_limit`
    std::uint8_t level = 0;
    kept where : 4 = kept::in_memory;
    bool redelivered : 1 = false;
    bool counted : 1 = false;  // return_counts_ has it
    bool is_locked : 1 = false;

    [[nodiscard]] bool persistent() const noexcept { return where == kept::journaled; }
    [[nodiscard]] bool gone() const noexcept { return where == kept::gone; }
  };
  static_assert(sizeof(entry) == 32, "a backlog is made of these");
  // How often a message came back; neither counts further than it can.
  struct return_counts {
    std::uint16_t attempts = 0;  // failed deliveries
    std::uint16_t returns = 0;   // these, and all others
    std::uint16_t excused = 0;   // of the failed ones, those that do not count against the limit
    // Only in a quorum queue: the highest sequence that had been handed out when this message, which has a lower one, was;
    // and how many such there were. 0: it was handed out when its turn came.
    sequence taken_after{};
    std::uint64_t taken = 0;
    bool stored = false;      // the store may know of these
    bool out = false;         // it was noted that it is handed out
    bool over_limit = false;  // which came out when the node started

    // The store has one number, which counts against the limit. It goes on telling clients that a delivery has failed.
    [[nodiscard]] std::uint16_t attempts_to_store() const noexcept {
      return static_cast<std::uint16_t>(std::max(attempts - excused, std::min<int>(attempts, 1)));
    }
  };
  // Stops at the highest number.
  static void count_up(std::uint16_t& count) noexcept {
    if (count < std::numeric_limits<std::uint16_t>::max()) ++count;
  }
  struct unsent_entry {
    sequence at{};
    envelope_ptr message;  // null: elided
    publisher_id from{};
    std::uint64_t number = 0;
    std::int64_t expires_at = 0;
  };
  struct sent_entry {
    sequence at{};
    publisher_id from{};
    std::uint64_t number = 0;
  };
  // How long a holder may take. What it holds tells its time in units that are a small part of the limit, so that two
  // bytes are enough for four times as long.
  struct time_limit {
    std::int64_t all = 0;   // milliseconds; 0: none
    std::int64_t unit = 0;  // milliseconds; 0: none
    std::int64_t look = 0;  // when one may have been held for too long, and none before; 0: none is held
  };
  // The deliveries that a consumer has reported as failed since its last acknowledgement.
  struct failure_run {
    sequence culprit{};            // It was the first that the consumer held; 0 if none was.
    std::vector<sequence> others;  // These are excused when the consumer ends.
  };
  struct holder;
  struct holder_group {
    std::uint64_t room = 0;
    std::vector<holder*> members;
  };
  struct holder {
    consumer_spec spec;
    holder_group* group = nullptr;  // null: of none
    time_limit limit;
    ring<entry> held;                       // sorted by sequence; entries in the middle may be `gone`
    std::unique_ptr<failure_run> failures;  // may be null
    std::uint32_t held_count = 0;
    bool consuming = false;  // false: cancelled, or never more than a fetcher
    bool in_turn = false;    // stands in turns_
    bool fetches = false;    // was never a consumer
    bool selects = false;    // has a cursor in selection_ instead of a turn
  };
  // The part of the ready messages of one lane that is only in the store: contiguous in order, between head and tail.
  // Messages of other levels, and what became of them, may lie between them.
  struct stored_part {
    std::uint64_t count = 0, size = 0;
    sequence first{}, last{};
    bool expires = false;  // some of it may

    void join(const stored_part& more) noexcept;
  };
  // Ready messages in order: all that were not returned, or those of one level.
  struct lane {
    ring<entry> head;
    stored_part hole;
    ring<entry> tail;  // used only while there is a hole, or what is to be one
    // The highest sequence of those that have left it. A message that arrives late has a lower one and is no part of a
    // hole, for the store may still have messages between.
    sequence passed{};

    [[nodiscard]] bool empty() const noexcept { return head.empty() && hole.count == 0 && tail.empty(); }
    [[nodiscard]] std::uint64_t count() const noexcept { return head.size() + hole.count + tail.size(); }
  };
  // Only a mailbox with priorities has one.
  struct level_book {
    std::map<std::uint8_t, lane, std::greater<>> lanes;
    std::optional<std::uint8_t> asked;  // the level whose messages were asked for in the store last
  };
  // The position of a returned message: the highest level first, then in order. In a quorum queue, all are of one level,
  // and the order is that in which they came back.
  struct return_position {
    std::uint64_t below_top = 0, order = 0;

    friend auto operator<=>(const return_position&, const return_position&) = default;
  };
  // A publish whose message became a dead letter before it was sent.
  struct moved_publish {
    publisher_id by{};
    std::uint64_t number = 0;
  };
  // A message that stands aside: until `due`, when it is ready again; or as a dead letter, until a queue takes it.
  struct parked_entry {
    entry e;  // without its body, as soon as the store has it
    // It is due then, in milliseconds since 1970; a dead letter is tried again then. 0: its owner has it at hand.
    std::int64_t due{};
    bool dead = false;
    death_reason why = death_reason::expired;
    bool is_turned_away = false;  // see `dead_letter`
    bool is_deferred = false;     // It is due only when it expires.
    bool is_hidden = false;       // see `defer`
  };
  // Only a mailbox that has rules has one.
  struct rule_book {
    // All actors of a kind share them. It is never null.
    std::shared_ptr<const mailbox_rules> rules = no_rules();
    bool moves = false;                // dead letters came out since the last batch was taken
    std::vector<moved_publish> moved;  // settled by the next batch
    std::vector<moved_publish> moved_under_way;
    std::vector<sequence> moved_sent;  // of the batch under way, and dead letters since
    bool came_back = false;            // something did, and what is too many now has not gone yet
    std::uint64_t return_count = 0;    // of a quorum queue, all that came back
    std::uint64_t taken_count = 0;     // of a quorum queue, how often one was handed out behind its turn
    sequence taken_last{};             // of a quorum queue, the highest sequence that was handed out
    std::map<sequence, parked_entry> parked;
    sequence_set
        hidden;  // It covers the hidden ones among these and no others, and may cover the gaps between them.
    std::set<std::pair<std::int64_t, sequence>> wakes;  // of those that are due at a time
    std::vector<sequence> unshed;                 // of those whose bodies are still in memory, and others
    std::uint64_t parked_size = 0;                // bytes, as they count for the limits
    std::uint64_t dead_count = 0, dead_size = 0;  // of parked, the dead letters
    bool refuses = false;                         // the last publish found it full
    std::int64_t look = 0;                        // the first of the holders' times to look; 0: none
    std::shared_ptr<kept_messages> kept;          // null: the same may be there twice. Nobody else has it
    std::set<sequence> counts_changed;            // whose return_counts are to be written
    std::vector<sequence> counts_gone;            // of which the store may forget what it knows
    std::size_t over_limit_count = 0;             // of return_counts_, those that are
    std::uint32_t suspects = 0;        // so many deliveries of what stood here before a crash are noted
    std::uint32_t prefetch_later = 0;  // without suspects, of the consumer that may end the node
    // The store has these, perhaps within the range of a hole, which does not count them: the messages in the bin, and
    // others that selectors or an operator's work have left between ready ones.
    sequence_set binned, skipped;
    std::map<sequence, modification> modified;  // Each of these messages is also in return_counts_.
    std::size_t annotations_size = 0;
    std::uint64_t reserved_count = 0, reserved_size = 0;
    // It is null unless a sender has to repeat a message, and is never shared.
    std::shared_ptr<refused_sends> refused;
  };

  [[nodiscard]] static std::shared_ptr<const mailbox_rules> no_rules();

  class selection;  // mailbox_selection.hpp

  void give_away(sequence end);
  void take_given(sequence at);
  [[nodiscard]] bool given(sequence at) const noexcept;
  [[nodiscard]] bool able(const holder& h) const noexcept;
  [[nodiscard]] static bool has_capacity(const holder& h) noexcept {
    return h.consuming && h.spec.has_credit() && (h.spec.prefetch == 0 || h.held_count < h.spec.prefetch) &&
           (h.group == nullptr || h.group->room != 0);
  }
  void join_turns(holder& h);
  void make_order();
  void change_order();
  void dispatch_in_order(effects& out, std::int64_t now);
  void hand_out_in_order(effects& out, std::int64_t now);
  [[nodiscard]] bool can_take_at_once(const envelope& message);
  [[nodiscard]] bool goes_at_once(const envelope& message);
  [[nodiscard]] std::string key_of(const envelope& message) const;
  [[nodiscard]] std::uint8_t level_of(const envelope& message) const noexcept;
  [[nodiscard]] std::uint32_t size_of(const envelope& message) const noexcept;
  // The same for messages in the store.
  [[nodiscard]] std::uint64_t size_of(const auto& recovered) const noexcept {
    return recovered.size + (book_ && book_->rules->counts_properties() ? recovered.properties_size : 0);
  }
  [[nodiscard]] bool well_below_limits(std::uint64_t count, std::uint64_t size) const noexcept;
  [[nodiscard]] lane& lane_of(std::uint8_t level) { return levels_ ? levels_->lanes[level] : lane_; }
  template <class Each>
  void for_each_lane(Each each);
  template <class Each>
  void for_each_lane(Each each) const;
  [[nodiscard]] const lane* first_lane() const noexcept;
  [[nodiscard]] lane* first_lane() noexcept;
  [[nodiscard]] bool returned_first() const noexcept;
  [[nodiscard]] std::map<return_position, entry>::iterator find_returned(sequence at);
  void add_stored(const recovered_mailbox& recovered);
  void recover_levels(const recovered_mailbox& recovered);
  [[nodiscard]] sequence first_unreturned() const noexcept;
  [[nodiscard]] bool stored(const entry& e) const noexcept;
  [[nodiscard]] bool waits_to_be_written(const entry& e) const noexcept {
    return !hands_out_unwritten_ && e.persistent() && !stored(e);
  }
  [[nodiscard]] bool waits_to_be_written(const lane& its) const noexcept;
  [[nodiscard]] bool can_give(const lane& its) const noexcept {
    return !its.empty() && (hands_out_unwritten_ || !waits_to_be_written(its));
  }
  // Consumers have had their look at every message that can be handed out.
  void end_freshness() noexcept {
    fresh_ = hands_out_unwritten_ ? next_ : std::min(next_, first_unwritten());
  }
  [[nodiscard]] std::uint64_t promised_count() const noexcept;
  [[nodiscard]] std::uint64_t consumer_capacity(std::uint64_t most) const noexcept;
  [[nodiscard]] bool exceeds_limits(std::uint64_t count, std::uint64_t size, std::uint64_t taken,
                                    std::uint64_t next_size, bool was_full) const noexcept;
  template <class Each>
  void for_each_held(consumer_id id, std::span<const sequence_range> which, Each each);
  void add_detached_holder();
  void detach(const holder& from, entry&& e);
  [[nodiscard]] holder& holder_of(const consumer_spec& spec);
  entry* next_ready(effects& out);
  entry take_next();
  [[nodiscard]] bool may_hand_out() const noexcept { return held_resident_ < held_max_ && !is_paused_; }
  void hand_out_next(holder& h, entry& next, effects& out, std::int64_t now);
  void hand_out(holder& h, entry&& e, effects& out, std::int64_t now);
  [[nodiscard]] std::int64_t timeout_of(const consumer_spec& spec) const noexcept;
  void set_timeout(holder& h, std::int64_t now);
  void stamp(holder& h, entry& e, std::int64_t now);
  void look_at_holders(std::int64_t now, effects& out);
  void look_at(holder& h, std::int64_t now, effects& out);
  void stop_consuming(holder& h);
  void enter_group(holder& h, std::uint32_t group);
  void leave_group(const holder& h);
  void take_room(holder_group& group);
  [[nodiscard]] bool stands_aside(blame why) const noexcept;
  void stand_aside(entry e, std::int64_t now);
  void park(parked_entry p);
  void update_hidden(sequence at, bool is_hidden);
  void wake_parked(std::int64_t now, effects& out);
  void tell_dead(const parked_entry& p, const envelope_ptr& message, effects& out);
  void shed_parked();
  [[nodiscard]] std::optional<std::int64_t> head_expiry() const;
  [[nodiscard]] entry entry_of(loaded_message& m) const;
  void hold(holder& h, entry&& e);
  [[nodiscard]] sequence_set take_holes();
  void forget_unread_counts();
  template <class Take>
  void take_held(holder& h, std::span<const sequence_range> which, left how, Take take);
  void after_taking(holder& h);
  void drop_if_idle(holder& h);
  void leave_turns(holder& h);
  entry* front(effects& out, bool load);
  [[nodiscard]] bool is_too_late(const entry& e, std::int64_t now) const noexcept;
  void note_taking(entry& e, bool returned);
  void inherit_counts(entry& e);
  void drop_front(death_reason why, effects& out);
  [[nodiscard]] bool refuses(const envelope& message, effects& out, std::int64_t now);
  [[nodiscard]] bool refuses_in_order(const envelope& message, effects& out, std::int64_t now);
  [[nodiscard]] bool is_there(const arrival& m, effects& out);
  [[nodiscard]] bool is_there(const loaded_message& m);
  [[nodiscard]] sequence settled_up_to() const noexcept;
  void tell_duplicates(effects& out);
  void remember(sequence at, const envelope& message);
  void refuse(arrival& m, effects& out);
  void turn_away(const entry& e, effects& out);
  [[nodiscard]] bool too_many(std::uint64_t count, std::uint64_t size) const noexcept;
  [[nodiscard]] bool has_too_many() const noexcept;
  template <class Back>
  void release_to(consumer_id id, Back back);
  void come_back(entry e, effects& out, blame why, std::int64_t now);
  [[nodiscard]] sequence first_held(const holder& h, const sequence_set& among) const;
  void excuse_failures(holder& h);
  void count_failure(entry& e);
  void count_return(entry& e);
  [[nodiscard]] bool keeps_counts() const noexcept;
  [[nodiscard]] bool is_modified(sequence at) const { return book_ && book_->modified.contains(at); }
  [[nodiscard]] const modification& modification_of(sequence at) const;
  void set_modification(sequence at, modification change);
  void store_counts(entry& e);
  void forget_counts(sequence at);
  void note_delivery(holder& h, entry& e, effects& out);
  void take_counts(journal_batch& batch, std::size_t count_max);
  void complete_batch(journal_batch& batch, batch_limits max);
  [[nodiscard]] std::optional<death_reason> end_of(const entry& e, std::int64_t now) const;
  void end(const entry& e, death_reason why, effects& out);
  void make_dead(parked_entry dying, effects& out);
  void forget(const entry& e, departure why, effects& out);
  void forget(const sequence_set& unread, std::uint64_t count, departure why);
  void count_departures(departure why, std::uint64_t count);
  void elide(sequence at, effects& out, bool moved);
  void erase_later(sequence_range which);
  void put_back(entry e);
  void put_ready(entry e);
  [[nodiscard]] return_counts& counts_of(entry& e);
  void keep_within_memory();
  void fold(lane& its);
  void spill(lane& its, std::size_t from);
  void shed_held();
  void sort_spills();
  [[nodiscard]] seen_message seen_as(const entry& e, message_state state, consumer_id by = {}) const;
  [[nodiscard]] std::vector<seen_message> entries_from(sequence from, std::size_t count_max,
                                                       bool skips_hidden) const;
  [[nodiscard]] std::optional<sequence_range> unread_between(sequence first, sequence last) const;
  [[nodiscard]] bool is_unread(const loaded_message& m) const;
  [[nodiscard]] sequence first_not_left_out(sequence from) const noexcept;
  [[nodiscard]] sequence_set outside_of_lanes() const;
  void forget_skipped();
  entry unpark(sequence at);
  void leave_to_store(const entry& e);
  void add_to_bin(const sequence_set& which);
  void fold_up_to(lane& its, sequence last);

  // fixed after construction
  bool durable_;
  bool hands_out_unwritten_ = true, is_replicated_ = false, applies_delivery_limit_ = true;
  bool is_paused_ = false;
  mailbox_limits limits_;
  // The limit for held bodies that only an acknowledgement frees. Never lowered, or a consumer that answers in large
  // batches could wait for ever.
  std::size_t held_max_;
  sequence doubtful_up_to_{};  // all up to here come from before a crash: they may have been delivered

  std::unique_ptr<rule_book> book_;  // null: no rules

  // the ready messages, in this order
  std::map<return_position, entry> returned_;  // with levels, each before those of its own level
  std::unordered_map<sequence, return_counts> return_counts_;  // of those, ready or held, that came back
  lane lane_;                                                  // without levels
  std::unique_ptr<level_book> levels_;                         // null: no levels
  // Sorted: messages that were claimed from between others, and are still in the store there. No part of the hole, not
  // even if what stands around them is folded away again.
  std::vector<sequence> claimed_;
  // Sorted: sequences that were given away, and whose messages have not arrived. The store may have them already: they are
  // neither read nor erased.
  std::vector<sequence_range> given_;
  std::uint64_t ready_size_ = 0;
  bool may_expire_ = false;  // some message may; otherwise nobody looks
  // From here on, messages came since consumers were looked at last: they may be handed out even if they expire at once.
  sequence fresh_{};

  // consumers and other holders
  std::unordered_map<consumer_id, std::unique_ptr<holder>> holders_;
  std::map<std::uint32_t, holder_group> groups_;
  ring<holder*> turns_;                    // consumers that may be able to take more, in turn
  std::unique_ptr<consumer_order> order_;  // null: nobody asked for more than turns
  std::shared_ptr<selection> selection_;   // null if no consumer has a selector; never shared
  std::uint64_t held_count_ = 0, held_size_ = 0;
  std::size_t consumer_count_ = 0;

  // towards the journal
  ring<unsent_entry> unsent_;           // sorted by sequence
  std::vector<sent_entry> sent_;        // sorted by sequence; settled when the batch is stored
  sequence sent_last_{};                // every persistent message up to here is sent or stored
  std::vector<journal_append> spills_;  // messages that need not survive, to be written for want of memory
  bool spills_under_way_ = false;
  std::vector<sequence_range> erasures_;
  std::vector<departure_count> departed_;  // has each reason once
  std::size_t elided_ = 0;                 // of unsent_
  bool under_way_ = false;

  sequence next_{1};
  std::size_t resident_ = 0;
  std::size_t held_resident_ = 0;  // the part of it that is held
};

// --- used by several of its source files, on the way of every message --------------------------------------------

// The highest level first.
template <class Each>
void mailbox::for_each_lane(Each each) {
  if (!levels_) return each(lane_);
  for (auto& [level, its] : levels_->lanes) each(its);
}
template <class Each>
void mailbox::for_each_lane(Each each) const {
  if (!levels_) return each(lane_);
  for (const auto& [level, its] : levels_->lanes) each(its);
}

[[gnu::always_inline]] inline void mailbox::hold(holder& h, entry&& e) {
  ++h.held_count;
  ++held_count_;
  held_size_ += e.size;
  if (h.held.empty() || h.held.back().at < e.at) {
    h.held.push_back(std::move(e));
    return;
  }
  // A returned message is older than what the holder got since. Rare, so the entries behind may move.
  std::size_t index = h.held.size();
  while (index > 0 && e.at < h.held[index - 1].at) --index;
  h.held.insert(index, std::move(e));
}

// Returns why a message must not be delivered although it is its turn, or nullopt if it may be.
inline std::optional<death_reason> mailbox::end_of(const entry& e, std::int64_t now) const {
  if (e.expires_at != 0 && is_too_late(e, now)) return death_reason::expired;
  if (e.counted && return_counts_.at(e.at).over_limit) return death_reason::delivery_limit;
  return std::nullopt;
}

inline bool mailbox::stored(const entry& e) const noexcept {
  if (!e.persistent()) return e.where == kept::in_store;
  return e.at <= sent_last_ && (sent_.empty() || e.at < sent_.front().at);
}

}  // namespace posthorn
