#include "durable/handler/admission.hpp"

#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/turns/unread_mark.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <algorithm>

namespace posthorn::handling {

namespace {

// Each rule returns what the message needs, or passes it to the next rule.
class admission_rules {
public:
  using need = admission::need;

  admission_rules(const actor_instance& actor, const request& asked, admission& out)
      : actor_{actor}, asked_{asked}, out_{out} {}

  need by_sender() {
    if (!has_headers(message_.properties())) return by_content();
    if (is_outdated_reminder()) {
      return asked_.reminder.starts_with(reminder_marks::given_up_prefix)
                 ? refuse(asked_.reminder.substr(reminder_marks::given_up_prefix.size()))
                 : need::outdated_reminder;
    }
    // A dead letter keeps the header, and is handled if it is sent back.
    if (kind_.is_workflow && asked_.correlation.empty() && !asked_.is_dead_letter) {
      if (const auto why = text_in_table(headers_of(message_.properties()), unread_mark_header); !why.empty())
        return refuse(std::string{why});
    }
    if (asked_.is_reply_only) {
      // The handler of steps decides which of them are open.
      const bool may_be_open = requests::is_step(actor_.name, asked_.correlation)
                                   ? kind_.find_handler(requests::step_reply_type) != nullptr
                                   : is_awaited();
      return may_be_open ? by_content() : need::unwanted_reply;
    }
    auto numbered = sender_number_of(message_.properties());
    if (!numbered) return refuse(numbered.error().text);
    if (*numbered && actor_.records.has_handled(**numbered)) return need::duplicate;
    if (actor_.is_query(asked_)) {
      out_.other_key = std::string{};
      return by_content();
    }
    out_.number = std::move(*numbered);
    return asked_.key.empty() ? by_content() : by_key();
  }

private:
  need by_key() {
    out_.other_key = actor_.records.other_key_of(asked_);
    const auto key = out_.key_of(asked_);
    if (key.size() > requests::key_size_max)
      return refuse("an idempotency key may have " + std::to_string(requests::key_size_max) + " bytes");
    const bool is_poll = asked_.type == requests::poll_type;
    const auto& known = out_.known = actor_.records.replies().find(key);
    // A dead letter that is sent back finds the error that its own failure has recorded. An erasure of all traces
    // leaves no hash.
    if (!known || (asked_.is_dead_letter && known->type == error_reply_type && known->request != 0)) {
      out_.records_reply = !is_poll;
      return is_poll ? need::poll_status : by_content();
    }
    // No reply is sure to tell the sender, so the message must not vanish.
    const bool is_unawaited =
        asked_.reply_to.empty() || asked_.correlation.starts_with(requests::unawaited_prefix);
    if (!is_poll && is_unawaited && known->conflicts_with(message_))
      return refuse(std::string{recorded_reply::conflict_reason});
    const bool is_foreign = key.starts_with(requests::private_key_prefix) && has_come_indirectly(message_);
    return is_foreign ? need::nothing : need::recorded_reply;
  }

  need by_content() {
    if ((requests::is_run_query(asked_.type) || asked_.type == requests::reset_type) &&
        (has_come_indirectly(message_) || message_.routing_key().starts_with("routers/")))
      return refuse("the steps of a run must be requested by its name, through the default exchange");
    if (asked_.only_run != 0 && kind_.is_workflow &&
        facts_of_run(actor_.state.state).started_at != asked_.only_run)
      return need::other_run;
    const bool is_step = !asked_.correlation.empty() && requests::is_step(actor_.name, asked_.correlation);
    out_.handle = kind_.find_handler(is_step ? requests::step_reply_type : asked_.type);
    return asked_.correlation.empty() ? by_handler() : by_correlation();
  }

  need by_correlation() {
    // The id may also come back with a message that the actor handles, such as the result of an activity.
    if (const auto rest = requests::rest_of(asked_.correlation, actor_.name, requests::key_prefix);
        rest.size() > 1 && rest.size() <= requests::key_size_max + 1 &&
        (asked_.is_deferred || (out_.handle == nullptr && reply_to_of(message_.properties())))) {
      out_.deferred_key = rest.substr(1);
      return need::deferred_reply;
    }
    if (kind_.reads_only_json() ? !actor_.is_answer(asked_)
                                : out_.handle == nullptr || !actor_.is_own_question(asked_.correlation))
      return by_handler();
    // A reply races with its timeout, and only one of the two is handled.
    const bool is_timeout = is_ask_timeout(message_);
    if (!is_awaited()) return is_timeout ? need::nothing : need::late_reply;
    const auto is_answered = is_timeout ? has_earlier_reply() : result<bool>{false};
    if (!is_answered) return refuse(is_answered.error().text, verdict::failed);
    return *is_answered ? need::nothing : by_handler();
  }

  need by_handler() {
    if (out_.handle != nullptr || (actor_.remote && actor_.is_answer(asked_))) return need::turn;
    if (asked_.is_optional) return need::unwanted_reply;
    const auto type = asked_.type;
    if (type.empty()) return refuse("a message without the property `type`");
    // Programs name their messages by numbers. One of an earlier release may have sent this one, and a later one may
    // know it. A name that nobody knows is a client's mistake.
    const bool is_of_program =
        asked_.when.timer.empty() && ((type.starts_with("0x") && !kind_.reads_only_json()) ||
                                      (kind_.served && kind_.served->other_types.contains(type)));
    const auto name = readable_type(type);
    return refuse("the kind '" + kind_.name + "' does not handle messages of type '" + name + "'" +
                      (name == type ? "" : " (" + std::string{type} + ")"),
                  is_of_program ? verdict::unknown : verdict::rejected);
  }

  need refuse(std::string why, verdict how = verdict::rejected) {
    out_.how = how;
    out_.why = std::move(why);
    return need::refusal;
  }

  // A dead letter keeps the header. It is handled if it is sent back or on.
  [[nodiscard]] bool is_outdated_reminder() const {
    return !asked_.reminder.empty() && message_.routing_key() == actor_.name &&
           !has_come_indirectly(message_) && !reminder_marks::is_current(actor_.entries, asked_.reminder);
  }

  // Returns true if the ask of this reply or timeout is open, or if an operator has sent the reply back.
  [[nodiscard]] bool is_awaited() const {
    const auto& open = actor_.state.questions;
    return std::ranges::find(open, asked_.correlation) != open.end() ||
           (asked_.is_dead_letter && actor_.stored.exists() && is_reply_to_ask(actor_, message_) &&
            last_queue_of(message_) == actor_.name);
  }

  // Returns true if the reply has come before this timeout, and is still retried, stashed or held.
  [[nodiscard]] result<bool> has_earlier_reply() const {
    constexpr std::size_t page_size = 256;
    const auto* const box = asked_.when.box;
    if (box == nullptr) return false;
    std::optional<error> failure;
    const mailbox::store_reader read = [&](const load_request& which) {
      auto loaded = actor_.port.origin->journal.load(actor_.port.id, which);
      if (!loaded) failure = loaded.error();
      return loaded ? std::move(*loaded) : std::vector<loaded_message>{};
    };
    for (std::optional<sequence> from = box->oldest(); from && *from < asked_.message.at;) {
      const auto page = box->look(*from, page_size, read, /*skips_hidden=*/true);
      if (failure) return *failure;
      for (const auto& one : page.messages) {
        if (one.at < asked_.message.at &&
            correlation_id_of(one.message->properties()) == asked_.correlation &&
            is_reply_to_ask(actor_, *one.message))
          return true;
      }
      from = page.next;
    }
    return false;
  }

  const actor_instance& actor_;
  const request& asked_;
  admission& out_;
  const actor_kind& kind_ = *actor_.kind;
  const envelope& message_ = *asked_.message.message;
};

}  // namespace

admission admit(const actor_instance& actor, const request& asked) {
  admission out;
  out.what = admission_rules{actor, asked, out}.by_sender();
  return out;
}

bool is_reply_to_ask(const actor_instance& actor, const envelope& message) {
  const auto properties = message.properties();
  return actor.is_own_question(correlation_id_of(properties).value_or("")) &&
         reply_to_of(properties) != actor.name && !is_ask_timeout(message) &&
         (actor.kind->reads_only_json() ||
          actor.kind->find_handler(text_property(properties, property::type).value_or("")) != nullptr);
}

}  // namespace posthorn::handling
