// A journal that gives the answers a test asks for. What it does write, the node's own journal writes, so that it can be read
// back. For nodes in virtual time: everything happens on one thread.
#pragma once

#include "broker/interfaces/journal.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"

#include <cstddef>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

namespace posthorn {

class fake_journal final : public journal {
public:
  enum class answer {
    written,
    unwritten,
    only_appends_unwritten,  // the rest is durable, and others have what is theirs
    lead_lost,
    none,  // until `answer_held`
  };

  explicit fake_journal(std::unique_ptr<journal> own) : own_{std::move(own)} {}

  // Takes the place of the node's journal, for the mailboxes that are made from now on.
  static fake_journal& in_front_of(node_context& node) {
    auto made = std::make_unique<fake_journal>(std::move(node.journal));
    auto& out = *made;
    node.journal = std::move(made);
    return out;
  }

  // The answers to the next batches, in order; then all are written.
  std::deque<answer> next;
  bool is_handing_out_unwritten = true;
  batch_limits limits;
  std::vector<std::size_t> appends;  // of each batch that came, how many messages it had

  void write(write_batch batch) override {
    if (batch.from) appends.push_back(batch.batch.appends.size());
    auto how = answer::written;
    if (!next.empty()) {
      how = next.front();
      next.pop_front();
    }
    if (how == answer::none) {
      held_.push_back(std::move(batch));
    } else {
      give(how, std::move(batch));
    }
  }
  void answer_held(answer how = answer::written) {
    for (auto& batch : std::exchange(held_, {})) give(how, std::move(batch));
  }

  [[nodiscard]] batch_limits batch_max() const noexcept override { return limits; }
  [[nodiscard]] bool hands_out_unwritten() const noexcept override { return is_handing_out_unwritten; }
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                         const load_request& request) const override {
    return own_->load(mailbox, request);
  }
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id mailbox, recovered_mailbox empty) const override {
    return own_->survey(mailbox, std::move(empty));
  }

private:
  void give(answer how, write_batch batch) {
    const auto from = batch.from;
    switch (how) {
      case answer::written: return own_->write(std::move(batch));
      case answer::unwritten: return from->post(journal_unwritten{std::move(batch.batch)});
      case answer::only_appends_unwritten: {
        journal_batch rest;
        rest.appends = std::exchange(batch.batch.appends, {});
        return write_silently(std::move(batch), journal_unwritten{std::move(rest), true});
      }
      case answer::lead_lost: return from->post(journal_lead_lost{});
      case answer::none: return held_.push_back(std::move(batch));
    }
  }
  // Its mailbox hears only this when it is durable.
  template <class Answer>
  void write_silently(write_batch batch, Answer last) {
    batch.when_written = [from = std::exchange(batch.from, nullptr), last] { from->post(last); };
    own_->write(std::move(batch));
  }

  std::unique_ptr<journal> own_;
  std::vector<write_batch> held_;
};

}  // namespace posthorn
