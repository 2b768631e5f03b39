// Records the outcome of each node's publishes to a replicated mailbox, so that the mailbox accepts none of
// them twice.
//
// A node numbers its publishes, and resends the unconfirmed ones when the mailbox's leader changes. The batch
// that settles a number therefore also contains the node's *record*, which lists exactly the accepted and the
// rejected numbers.
//
//   new --admit--> pending --take_records--> being recorded --on_written--> recorded, and answered
//                     '--collect--> decided --^
//
// A publish is *decided* when the mailbox settles it without a batch, because it is rejected, is a duplicate,
// or has already left the mailbox.
//
// Invariants (the tests name them):
//   C1  Across all leaders, at most one committed batch settles a given number.
//   C2  No ack or nack is sent before a committed batch has recorded it, and a number always gets the same
//       one.
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class counted_publishes {
public:
  using records = std::map<std::string, std::string>;
  using answers = std::map<node_number, std::vector<settlement>>;

  // The key of a node's record is this prefix followed by the node's number.
  static constexpr std::string_view key_prefix = "publisher/";

  // Begins with the committed records of a mailbox. Those with other keys are skipped.
  [[nodiscard]] static result<counted_publishes> read(const records& stored);

  // Keeps only the new messages in `messages`, and gives them a publisher id by which `collect` recognizes
  // them. The node will not resend numbers up to `heard`, and gets no reply for them. Returns false, and
  // clears `messages`, if a later incarnation of the node has published.
  bool admit(node_number node, std::uint64_t incarnation, std::uint64_t heard,
             std::vector<arrival>& messages);
  // Moves the settlements of admitted messages out of the mailbox's list.
  void collect(std::vector<settlement>& settled);
  // Returns true if some publishes wait for a batch that records them.
  [[nodiscard]] bool has_decided() const noexcept { return !decided_.empty(); }

  // Returns the records for the next batch. The mailbox will settle `in_batch` when that batch is committed.
  [[nodiscard]] records take_records(std::span<const settlement> in_batch);
  void on_written();
  void on_unwritten();
  // The mailbox is deleted, so nothing has to be recorded any more.
  void answer_decided();

  // Returns the pending acks and nacks. Each names the publisher id that its node used last.
  [[nodiscard]] answers take_answers() { return std::exchange(answers_, {}); }

private:
  struct outcomes {
    sequence_set taken, refused;

    [[nodiscard]] sequence_set& of(bool rejected) noexcept { return rejected ? refused : taken; }
  };
  struct publisher {
    node_number node{};
    std::uint64_t incarnation = 0, heard = 0;
    std::uint16_t generation = 1;  // distinguishes the incarnations that have messages in the mailbox
    publisher_id sends_as{};
    sequence_set known{};  // the numbers that are not new
    outcomes recorded{};
    std::optional<outcomes> being_recorded{};
  };

  [[nodiscard]] publisher* find(publisher_id alias);
  void answer(const publisher& to, settlement some);
  void answer_again(const publisher& to, std::uint64_t number);

  std::map<node_number, publisher> publishers_;
  std::vector<settlement> decided_, decided_under_way_;
  answers answers_;
};

}  // namespace posthorn
