// A replicated mailbox remembers here what became of the publishes of each node, so that it takes none of them twice.
//
// A node numbers its publishes, and sends those without an answer again when the mailbox has another leader. So the batch that
// settles a number also carries the node's *record*, which says exactly which numbers are taken and which are refused.
//
//   new --admit--> pending --take_records--> being recorded --on_written--> recorded, and answered
//                     '--collect--> decided --^
//
// A publish is *decided* when the mailbox settles it without a batch, because it is refused, a duplicate, or gone already.
//
// Invariants (the tests name them):
//   C1  A number reaches the mailboxes of all leaders so that at most one committed batch settles it.
//   C2  No answer comes out before a committed batch has recorded it, and every answer for a number is the same.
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

  // The key of a node's record is this and the node's number.
  static constexpr std::string_view key_prefix = "publisher/";

  // Begins with the committed records of a mailbox. Those with other keys are skipped.
  [[nodiscard]] static result<counted_publishes> read(const records& stored);

  // Leaves the messages that are new, and gives them a publisher by which `collect` knows them. The node sends no number up to
  // `heard` again, and gets no answer for it. False, and none is left: a later incarnation of the node has published.
  bool admit(node_number node, std::uint64_t incarnation, std::uint64_t heard,
             std::vector<arrival>& messages);
  // Takes the settlements of admitted messages out of those of the mailbox.
  void collect(std::vector<settlement>& settled);
  // Some publishes wait for a batch that records them.
  [[nodiscard]] bool has_decided() const noexcept { return !decided_.empty(); }

  // Gives the records for the next batch. The mailbox will settle `in_batch` when that is committed.
  [[nodiscard]] records take_records(std::span<const settlement> in_batch);
  void on_written();
  void on_unwritten();
  // The mailbox is deleted, so nothing has to be recorded any more.
  void answer_decided();

  // Each names the publisher under which its node has sent last.
  [[nodiscard]] answers take_answers() { return std::exchange(answers_, {}); }

private:
  struct outcomes {
    sequence_set taken, refused;

    [[nodiscard]] sequence_set& of(bool rejected) noexcept { return rejected ? refused : taken; }
  };
  struct publisher {
    node_number node{};
    std::uint64_t incarnation = 0, heard = 0;
    std::uint16_t generation = 1;  // tells the incarnations apart whose messages the mailbox has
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
