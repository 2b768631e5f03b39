// The source side of exactly-once links (ADR 34). A link's consumer gets its messages as one *parcel* at a time.
// They stay in the mailbox, reserved for the link even while it has no consumer, until the parcel is acknowledged.
//
//   gathered --its messages are written--> due --take_record--> recording --on_recorded--> recorded --> sent
//
// Invariants (the tests name them):
//   P1  A parcel is sent only after a batch has recorded it. A new consumer waits for a further batch, so that a
//       deposed leader cannot send an outdated parcel.
//   P2  A record lists only written messages, and changes in the batch that erases any of them.
//
// Threads   a plain value beside its mailbox.
#pragma once

#include "mailbox/message/link_parcel.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/queue/parcel_record.hpp"

#include <map>

namespace posthorn {

class reserved_parcels {
public:
  static constexpr std::size_t links_max = 256;
  // A parcel is requeued when its link has had no consumer for this long.
  static constexpr std::chrono::milliseconds abandoned_after = std::chrono::days{7};

  // Says which of the mailbox's messages survive a restart.
  enum class survivors : std::uint8_t { none, persistent, all };
  reserved_parcels(mailbox& box, mailbox::store_reader read, survivors stored, std::uint64_t seed)
      : box_{box}, read_{std::move(read)}, stored_{stored}, random_{seed} {}

  // Call this before the mailbox hands out any message.
  void restore(std::span<const recorded_parcel> parcels, std::int64_t now);

  [[nodiscard]] bool has_capacity_for(std::uint64_t link) const {
    return links_.size() < links_max || links_.contains(link);
  }
  [[nodiscard]] std::optional<consumer_id> consumer_of(std::uint64_t link) const;
  [[nodiscard]] bool serves(consumer_id consumer) const { return consumers_.contains(consumer); }
  // The link has no other consumer. With the mode `take`, this also adds the consumer to the mailbox.
  void attach(consumer_spec consumer, const link_request& request, effects& out);
  // The caller removes the consumer from the mailbox.
  void detach(consumer_id consumer, std::int64_t now);
  // Erases the parcels with these ids, and returns the number of their messages.
  std::uint64_t acknowledge(std::span<const sequence_range> ids, effects& out);
  // Requeues the parcels of the links that have had no consumer since this time or earlier.
  void release_detached(std::int64_t since);
  [[nodiscard]] std::optional<std::int64_t> next_abandoned_at() const;

  // Call this after each dispatch. It replaces the deliveries to links by the parcels that can be sent, and returns
  // how many more messages than deliveries these are.
  std::uint64_t collect(effects& out);
  // Returns the consumers that have to end, mostly because they have drained or released their parcel.
  [[nodiscard]] std::vector<consumer_id> finished_consumers() const;

  // Returns the record for the batch that was just taken from the mailbox, or nullopt if it has not changed.
  [[nodiscard]] std::optional<std::vector<recorded_parcel>> take_record();
  void on_recorded(bool is_written);

private:
  enum class phase : std::uint8_t { gathered, due, recording, recorded, sent };
  struct entry {
    std::uint64_t position = 0;
    sequence at{};
    envelope_ptr message{};  // Null if it has to be read from the store.
    bool is_stored = true, redelivered = true;
  };
  struct link_state {
    std::optional<consumer_id> consumer{};
    bool takes = false;
    std::int64_t detached_at = 0;
    std::uint64_t id = 0;          // of the parcel
    phase step = phase::recorded;  // The end of a parcel is recorded, too.
    std::vector<entry> entries{};  // Empty if there is no parcel.

    [[nodiscard]] consumer_id holder() const noexcept { return {id}; }
    [[nodiscard]] std::vector<sequence_range> sequences(std::uint64_t last_position = UINT64_MAX) const;
  };

  void gather(link_state& link, delivery& one);
  void settle(link_state& link, std::uint64_t last_position, effects& out);
  void release(link_state& link);
  void record(link_state& link);
  void mark_changed();
  // Returns null if the parcel does not fit an envelope.
  [[nodiscard]] envelope_ptr pack(link_state& link) const;

  mailbox& box_;
  mailbox::store_reader read_;
  survivors stored_;
  std::uint64_t random_;
  std::map<std::uint64_t, link_state> links_;
  std::map<consumer_id, std::uint64_t> consumers_;  // with their links
  bool is_changed_ = false, is_recording_ = false;
};

}  // namespace posthorn
