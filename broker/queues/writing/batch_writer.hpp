// The dialogue of one mailbox with its journal, which queues, streams, exchanges that keep messages and durable actors all
// lead in the same way: one batch is under way at a time, and what finds no room is written again a moment later.
//
//   free --write--> writing --on_written----------------> free
//                      |------on_unwritten, try_later--> waiting --on_tick--> free
//                      |------on_lead_lost--> the actor ends for good, and its port answers nobody
//
// A batch may be written without waiting for it. If it succeeds before `await_answer`, no message says so: with many queues, that
// spares one of the four times that a message wakes its queue.
//
// Only its owner knows the messages in a batch, and what an answer means for them.
//
// Ownership   a part of the mailbox's logic; it outlives the actor, as that does.
// Threads     the actor's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/outgoing.hpp"

#include <cstdint>
#include <memory>
#include <span>
#include <stdexcept>
#include <utility>
#include <vector>

namespace posthorn {

// `batch_writer::load` throws this if a message's key is unknown. Unless the mailbox catches it, it stops alone.
struct data_key_missing : std::runtime_error {
  using std::runtime_error::runtime_error;
};

class early_encryption;

class batch_writer {
public:
  // The number of the tick that its owner hands to `on_tick`.
  static constexpr std::uint64_t retry_tick = 1;

  explicit batch_writer(queue_port& port) noexcept : port_{port} {}

  // A new actor works for the mailbox. The timers of its predecessor ended with it; a batch may still be under way.
  void begin(worker_actor::pointer self) noexcept;

  // The next batch may be written now.
  [[nodiscard]] bool is_free() const noexcept { return !is_writing_ && !is_waiting_; }
  [[nodiscard]] bool is_writing() const noexcept { return is_writing_; }
  // The journal had no room for the last batch.
  [[nodiscard]] bool is_waiting() const noexcept { return is_waiting_; }
  // How much the next batch may hold.
  [[nodiscard]] batch_limits batch_max() const noexcept { return journal().batch_max(); }
  // `with` is what goes to other mailboxes in the same transaction.
  void write(journal_batch batch, outgoing with = {});
  // The next batch, which must have a `with`, goes through `queue_port::create_actor_with`.
  void create_actor_next() noexcept { creates_actor_ = true; }
  // The journal may keep this batch for a moment, until it has another one to write.
  void write_lingering(journal_batch batch);
  // Nothing waits for this batch until the next call of `await_answer`.
  void write_unawaited(journal_batch batch);
  // True: the unawaited batch is written by now, and no answer will come. Otherwise any batch under way is answered as ever.
  [[nodiscard]] bool await_answer() noexcept;

  // See early_encryption.hpp. The mailbox announces messages that no acknowledgement will save from being written,
  // and calls `encrypt_early` after each attempt to write.
  void announce(sequence first, std::span<const arrival> messages);
  void encrypt_early();

  // The journal's answers. False: no batch is under way, and there is nothing to do.
  [[nodiscard]] bool on_written();
  // Messages for other mailboxes that were not written stand in front of those in `next` afterwards.
  [[nodiscard]] bool on_unwritten(const journal_unwritten& answer, outgoing& next);
  // The same for a mailbox that sends nothing to others.
  [[nodiscard]] bool on_unwritten() noexcept { return std::exchange(is_writing_, false); }
  // Ends the actor and gives the mailbox up: its owner must not use the messages in it any more, nor answer anybody.
  void on_lead_lost();

  // There is no room: the next batch has to wait a moment.
  void try_later();
  void on_tick() noexcept { is_waiting_ = false; }

  // Its supervisor asks the actor to write what is left, and then to end. False: it asks another one.
  [[nodiscard]] bool finish(const finish_queue& request) noexcept;
  [[nodiscard]] bool is_finishing() const noexcept { return is_finishing_; }

  // Durable messages of the mailbox. When they cannot be read, the node ends.
  [[nodiscard]] std::vector<loaded_message> load(const load_request& request) const;

private:
  void send(journal_batch batch, bool may_linger);
  void on_sent();
  [[nodiscard]] posthorn::journal& journal() const noexcept { return port_.origin->journal; }

  queue_port& port_;
  worker_actor::pointer self_ = nullptr;     // the actor of now
  std::shared_ptr<outgoing> under_way_;      // went with the batch under way; the journal reads it
  std::shared_ptr<early_encryption> early_;  // null unless announced messages wait
  bool is_writing_ = false, is_waiting_ = false, is_finishing_ = false, is_unawaited_ = false;
  bool creates_actor_ = false;
};

}  // namespace posthorn
