// How traffic becomes a frame.
#include "cluster/queues/traffic.hpp"

#include "cluster/queues/traffic.capnp.h"
#include "mailbox/message/link_parcel.hpp"

#include <algorithm>
#include <unordered_map>

namespace posthorn::cluster {

namespace {

class traffic_writer {
  using Traffic = wire::Traffic;
  using Item = Traffic::Item::Builder;
  using Call = Traffic::Call::Builder;
  using News = Traffic::News::Builder;

public:
  frame write(const traffic& what) && {
    // Only a message for several queues comes twice.
    finds_repeats_ = std::count_if(what.items.begin(), what.items.end(), [](const traffic_item& item) {
                       const auto* call = std::get_if<queue_call>(&item);
                       return call != nullptr && std::holds_alternative<publish_batch>(call->what);
                     }) > 1;
    auto out = make_frame<Traffic>([&](Traffic::Builder root) {
      root.setSchemaIndex(what.schema_index);
      put_all(root.initItems(size(what.items)), what.items);
      if (what.lead.group != group_id{}) put(root.initLead(), what.lead);
      if (!what.stamp.empty()) root.setStamp(kj::arrayPtr(what.stamp.data(), what.stamp.size()).asBytes());
    });
    out.envelopes = std::move(envelopes_);
    return out;
  }

private:
  template <class All>
  static unsigned size(const All& all) {
    return static_cast<unsigned>(all.size());
  }
  template <class List, class All>
  void put_all(List list, const All& all) {
    unsigned index = 0;
    for (const auto& one : all) put(list[index++], one);
  }
  static void put_ids(capnp::List<std::uint64_t>::Builder list, const std::vector<consumer_id>& ids) {
    for (unsigned i = 0; i < list.size(); ++i) list.set(i, ids[i].value);
  }
  template <class Builder, class... Kinds>
  void put(Builder to, const std::variant<Kinds...>& any) {
    std::visit([&](const auto& one) { this->put(to, one); }, any);
  }

  std::uint32_t index_of(const envelope_ptr& message) {
    const auto next = size(envelopes_);
    if (finds_repeats_) {
      const auto [known, is_new] = indices_.try_emplace(message.get(), next);
      if (!is_new) return known->second;
    }
    envelopes_.push_back(message);
    return next;
  }

  // --- parts ---

  static void put(Traffic::Address::Builder to, const mailbox_address& address) {
    to.setId(address.id.value);
    to.setVhost(as_data(address.vhost));
    to.setName(as_data(address.name));
  }
  static void put(Traffic::Range::Builder to, const sequence_range& range) {
    to.setFirst(range.first.value);
    to.setLast(range.last.value);
  }
  void put(Traffic::Arrival::Builder to, const arrival& one) {
    to.setMessage(index_of(one.message));
    to.setPublisher(one.from.value);
    to.setNumber(one.number);
  }
  void put(Traffic::Answer::Builder to, const held_answer& answer) {
    to.setHolder(answer.holder.value);
    to.setHow(static_cast<std::uint8_t>(answer.how));
    put_all(to.initWhich(size(answer.which)), answer.which);
    if (!answer.change) return;
    auto change = to.initChange();
    change.setAnnotations(as_data(answer.change->annotations));
    change.setDue(answer.change->due);
  }
  static void put(Traffic::MessageGrant::Builder to, const message_grant& grant) {
    to.setTo(grant.to.value);
    to.setSentMax(grant.sent_max);
    to.setReport(grant.report.number);
    to.setDrains(grant.report.drains);
  }
  static void put(Traffic::CreditReport::Builder to, const credit_report& report) {
    to.setTo(report.to.value);
    to.setNumber(report.number);
    to.setAvailable(report.available);
    to.setActive(report.is_active);
  }
  static void put(Traffic::Grant::Builder to, const credit_grant& grant) {
    to.setTo(grant.to.value);
    to.setBytes(grant.bytes);
  }
  static void put(Traffic::Reading::Builder to, const stream_reading& reading) {
    to.setFrom(static_cast<std::uint8_t>(reading.start.where));
    to.setValue(reading.start.value);
    auto values = to.initFilter(size(reading.filter.values));
    for (unsigned i = 0; i < values.size(); ++i) values.set(i, as_data(reading.filter.values[i]));
    to.setUnfiltered(reading.filter.unfiltered);
  }
  void put(Traffic::Delivery::Builder to, const delivery& one) {
    to.setMessage(index_of(one.message));
    to.setTo(one.to.value);
    to.setAt(one.at.value);
    to.setRedelivered(one.redelivered);
    to.setAttempts(one.attempts);
    to.setReturns(one.returns);
    to.setExpiresAt(one.expires_at);
  }
  static void put(Traffic::Settlement::Builder to, const settlement& one) {
    to.setPublisher(one.by.value);
    to.setFirst(one.first);
    to.setLast(one.last);
    to.setRejected(one.rejected);
    to.setFull(one.is_full);
  }
  void put(Traffic::Letter::Builder to, const parcel::letter& one) {
    to.setMessage(index_of(one.message));
    to.setAt(one.at.value);
    to.setActor(as_data(one.actor));
  }

  // --- calls ---

  void put(Call to, const publish_batch& m) {
    put_all(to.initPublish(size(m.messages)), m.messages);
    to.setIncarnation(m.count.incarnation);
    to.setHeard(m.count.heard);
  }
  void put(Call to, const arrived& m) { put_all(to.initArrive(size(m.unstored)), m.unstored); }
  void put(Call to, const answer_held& m) {
    auto both = to.initAnswer();
    put_all(both.initAnswers(size(m.answers)), m.answers);
    put_all(both.initGrants(size(m.grants)), m.grants);
    if (!m.message_grants.empty()) put_all(both.initMessageGrants(size(m.message_grants)), m.message_grants);
  }
  static void put(Call to, const consume& m) {
    auto consumer = to.initConsume();
    consumer.setId(m.consumer.id.value);
    consumer.setPrefetch(m.consumer.prefetch);
    consumer.setAcknowledges(m.consumer.acknowledges);
    consumer.setCredit(m.consumer.credit);
    consumer.setPriority(m.consumer.priority);
    consumer.setWeight(m.consumer.weight);
    if (m.consumer.timeout) consumer.setTimeout(m.consumer.timeout->count());
    consumer.setExclusive(m.exclusive);
    consumer.setAnsweredByProxy(m.consumer.is_answered_by_proxy);
    if (m.consumer.selector) consumer.setSelector(as_data(m.consumer.selector->text()));
    consumer.setBrowseFrom(m.consumer.browse_from.value);
    consumer.setSentCount(m.consumer.sent_count);
    consumer.setRunsInNode(m.consumer.runs_in_node);
    if (m.consumer.uses_message_credit())
      put(consumer.initGrant(), message_grant{m.consumer.id, m.consumer.sent_max, m.report});
    if (m.reading) put(consumer.initReading(), *m.reading);
    if (!m.link) return;
    auto link = consumer.initLink();
    link.setLink(m.link->link);
    link.setMode(static_cast<std::uint8_t>(m.link->what));
    link.setParcel(m.link->parcel);
    link.setPosition(m.link->position);
  }
  static void put(Call to, const cancel_consumer& m) { to.setCancel(m.consumer.value); }
  static void put(Call to, const fetch_message& m) {
    auto fetch = to.initFetch();
    fetch.setHolder(m.holder.value);
    fetch.setAcknowledges(m.acknowledges);
  }
  void put(Call to, const release_holders& m) {
    put_ids(to.initRelease(size(m.holders)), m.holders);
    put_all(to.initFailed(size(m.failed)), m.failed);
  }
  static void put(Call to, const purge_queue&) { to.setPurge(); }
  static void put(Call to, const await_erased& m) {
    to.setPatient(m.is_patient);
    to.setAwaitErased();
  }
  static void put(Call to, const inspect_queue&) { to.setInspect(); }
  static void put(Call to, const delete_queue& m) {
    auto remove = to.initRemove();
    remove.setIfUnused(m.if_unused);
    remove.setIfEmpty(m.if_empty);
  }
  static void put(Call to, const share_limit& m) {
    put_ids(to.initShareLimit(size(m.consumers)), m.consumers);
  }

  // --- news ---

  void put(News to, const deliver& m) {
    put_all(to.initDeliver(size(m.deliveries)), m.deliveries);
    if (!m.reports.empty()) put_all(to.initReports(size(m.reports)), m.reports);
  }
  void put(News to, const settled& m) {
    put_all(to.initSettled(size(m.settlements)), m.settlements);
    if (!m.rejected_by.empty()) to.setRejectedBy(as_data(m.rejected_by));
  }
  static void put(News to, const consumer_cancelled& m) {
    auto cancelled = to.initCancelled();
    cancelled.setConsumer(m.consumer.value);
    cancelled.setTookTooLong(m.took_too_long);
    cancelled.setMayReturn(m.may_return);
    cancelled.setBrowseEnd(m.is_browse_end);
  }
  void put(News to, const reply& m) {
    to.setToken(m.token);
    to.setFirstOffset(m.first_offset);
    put(to, m.what);
  }
  static void put(News to, const done&) { to.setDone(); }
  static void put(News, const queue_declared&) {
    expects(false, "only a virtual host says that a queue is declared");
  }
  static void put(News to, const refusal& m) {
    auto no = to.initRefused();
    no.setWhy(static_cast<std::uint8_t>(m.why));
    no.setText(as_data(m.text));
  }
  static void put(News to, const queue_counts& m) {
    auto counts = to.initCounts();
    counts.setReady(m.ready);
    counts.setConsumers(m.consumers);
  }
  static void put(News to, const messages_removed& m) { to.setRemoved(m.count); }
  void put(News to, const fetched& m) {
    auto got = to.initFetched();
    if (m.message) put(got.initDelivery(), *m.message);
    got.setRemaining(m.remaining);
  }

  // --- leads ---

  static void put(Traffic::HolderEntry::Builder to, const holder_set::entry& one) {
    to.setNode(one.node.value);
    to.setSince(one.since);
  }
  void put(Traffic::Holder::Builder to, const mailbox_claims::holder& one) {
    put(to.initCall(), one.as);
    to.setConsumes(one.consumes);
    to.setRank(one.rank);
    put_all(to.initHeld(size(one.held)), one.held);
  }
  void put(Traffic::Claims::Builder to, const mailbox_claims& one) {
    put(to.initTo(), one.to);
    put_all(to.initHolders(size(one.holders)), one.holders);
    put_all(to.initAnswers(size(one.answers)), one.answers);
  }
  void put(Traffic::Lead::Builder to, const lead_part& lead) {
    to.setGroup(lead.group.value);
    to.setEpoch(lead.epoch);
    to.setAttachment(lead.attachment);
    to.setStep(static_cast<std::uint8_t>(lead.step));
    to.setTime(lead.time);
    put_all(to.initClaimed(size(lead.claimed)), lead.claimed);
    if (!lead.holder_nodes) return;
    auto holder_nodes = to.initHolderSet();
    holder_nodes.setEpoch(lead.holder_nodes->epoch);
    holder_nodes.setRank(lead.holder_nodes->rank);
    put_all(holder_nodes.initEntries(size(lead.holder_nodes->entries)), lead.holder_nodes->entries);
  }

  // --- items ---

  void put(Item to, const queue_call& item) { put(to.initCall(), item); }
  void put(Call call, const queue_call& item) {
    put(call.initTo(), item.to);
    call.setClient(item.client.value);
    call.setLimit(item.limit.value);
    call.setLimitMost(item.limit_most);
    if (!item.departed_who.empty()) {
      call.setDepartedWho(as_data(item.departed_who));
      call.setDepartedWhy(as_data(item.departed_why));
    }
    std::visit(
        [&](const auto& m) {
          if constexpr (requires { m.token; }) call.setToken(m.token);
        },
        item.what);
    put(call, item.what);
  }
  static void put(Item to, const client_gone& item) { to.setClientGone(item.client.value); }
  static void put(Item to, const limit_answered& item) {
    auto answered = to.initLimitAnswered();
    answered.setLimit(item.limit.value);
    answered.setCount(item.count);
  }
  void put(Item to, const client_news& item) {
    auto news = to.initNews();
    news.setClient(item.client.value);
    news.setRank(item.rank);
    put(news, item.what);
  }
  void put(Item to, const direct_reply& item) {
    auto direct = to.initDirectReply();
    direct.setAddress(as_data(item.address));
    direct.setMessage(index_of(item.message));
  }
  void put(Item to, const parcel& item) {
    auto made = to.initParcel();
    put(made.initTo(), item.to);
    made.setAfter(item.after);
    made.setOutbox(item.outbox.value);
    put_all(made.initLetters(size(item.letters)), item.letters);
  }
  void put(Item to, const receipt& item) {
    auto made = to.initReceipt();
    made.setOutbox(item.outbox.value);
    made.setNumber(item.number);
    put_all(made.initTaken(size(item.taken)), item.taken);
  }

  std::vector<envelope_ptr> envelopes_;
  std::unordered_map<const envelope*, std::uint32_t> indices_;
  bool finds_repeats_ = false;
};

}  // namespace

frame frame_of(const traffic& what) { return traffic_writer{}.write(what); }

}  // namespace posthorn::cluster
