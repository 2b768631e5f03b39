// How a frame becomes traffic again. Nothing in it is believed unchecked.
#include "cluster/queues/traffic.hpp"

#include "cluster/queues/traffic.capnp.h"
#include "mailbox/message/link_parcel.hpp"

namespace posthorn::cluster {

namespace {

class traffic_reader {
  using Traffic = wire::Traffic;

public:
  explicit traffic_reader(const frame& from) : from_{from} {}

  result<traffic> read() {
    traffic out;
    const auto whole = read_frame<Traffic>(from_, [&](Traffic::Reader root) {
      out = {root.getSchemaIndex(), all<traffic_item>(root.getItems())};
      if (root.hasLead()) out.lead = get(root.getLead());
      out.stamp.assign(root.getStamp().begin(), root.getStamp().end());
    });
    if (!whole) return whole.error();
    if (fault_ != nullptr) return corrupted(std::string{"a frame has "} + fault_);
    return out;
  }

private:
  template <class Value, class List>
  std::vector<Value> all(List list) {
    std::vector<Value> out;
    out.reserve(list.size());
    for (const auto one : list) out.push_back(get(one));
    return out;
  }
  envelope_ptr message_at(std::uint32_t index) {
    if (index < from_.envelopes.size()) return from_.envelopes[index];
    fault_ = "fewer envelopes than it speaks of";
    return nullptr;
  }
  template <class Enum>
  Enum up_to(Enum last, std::uint8_t value) {
    if (value > static_cast<std::uint8_t>(last)) fault_ = "a code that this version does not know";
    return static_cast<Enum>(value);
  }

  static consumer_id get(std::uint64_t id) { return {id}; }
  static std::string get(capnp::Data::Reader text) { return text_of(text); }
  static mailbox_address get(Traffic::Address::Reader r) {
    return {{r.getId()}, text_of(r.getVhost()), text_of(r.getName())};
  }
  sequence_range get(Traffic::Range::Reader r) {
    if (r.getLast() < r.getFirst()) fault_ = "a range that ends before it begins";
    return {{r.getFirst()}, {r.getLast()}};
  }
  arrival get(Traffic::Arrival::Reader r) {
    return {message_at(r.getMessage()), {r.getPublisher()}, r.getNumber()};
  }
  held_answer get(Traffic::Answer::Reader r) {
    return {{r.getHolder()},
            up_to(outcome::unsent, r.getHow()),
            all<sequence_range>(r.getWhich()),
            r.hasChange() ? get(r.getChange()) : nullptr};
  }
  modification_ptr get(Traffic::Modification::Reader r) {
    if (r.getAnnotations().size() > modification::annotations_size_max)
      fault_ = "annotations that are too large";
    return std::make_shared<const modification>(modification{text_of(r.getAnnotations()), r.getDue()});
  }
  static message_grant get(Traffic::MessageGrant::Reader r) {
    return {{r.getTo()}, r.getSentMax(), {r.getReport(), r.getDrains()}};
  }
  static credit_report get(Traffic::CreditReport::Reader r) {
    return {{r.getTo()}, r.getNumber(), r.getAvailable(), r.getActive()};
  }
  static credit_grant get(Traffic::Grant::Reader r) { return {{r.getTo()}, r.getBytes()}; }
  stream_reading get(Traffic::Reading::Reader r) {
    return {{up_to(stream_start::from::time, r.getFrom()), r.getValue()},
            {all<std::string>(r.getFilter()), r.getUnfiltered()}};
  }
  delivery get(Traffic::Delivery::Reader r) {
    return {{r.getTo()},
            {r.getAt()},
            message_at(r.getMessage()),
            r.getRedelivered(),
            r.getAttempts(),
            r.getReturns(),
            false,
            r.getExpiresAt()};
  }
  settlement get(Traffic::Settlement::Reader r) {
    if (r.getLast() < r.getFirst()) fault_ = "a range that ends before it begins";
    return {{r.getPublisher()}, r.getFirst(), r.getLast(), r.getRejected(), r.getFull()};
  }
  parcel::letter get(Traffic::Letter::Reader r) {
    return {{r.getAt()}, text_of(r.getActor()), message_at(r.getMessage())};
  }

  consume consumer_in(Traffic::Consumer::Reader r, request_token token) {
    consume out{
        {},
        {},
        token,
        {{r.getId()}, r.getPrefetch(), r.getAcknowledges(), r.getCredit(), r.getPriority(), r.getWeight()},
        r.getExclusive()};
    if (r.getTimeout() >= 0) out.consumer.timeout = std::chrono::milliseconds{r.getTimeout()};
    out.consumer.is_answered_by_proxy = r.getAnsweredByProxy();
    out.consumer.browse_from = {r.getBrowseFrom()};
    out.consumer.sent_count = r.getSentCount();
    out.consumer.runs_in_node = r.getRunsInNode();
    if (r.hasGrant()) out.on_grant(get(r.getGrant()));
    if (auto selector = message_selector::parse(text_of(r.getSelector()))) {
      out.consumer.selector = std::move(*selector);
    } else {
      fault_ = "an invalid selector";
    }
    if (r.hasReading()) out.reading = std::make_shared<const stream_reading>(get(r.getReading()));
    if (r.hasLink()) {
      const auto link = r.getLink();
      out.link = std::make_shared<const link_request>(
          link_request{link.getLink(), static_cast<link_request::mode>(link.getMode()), link.getParcel(),
                       link.getPosition()});
    }
    return out;
  }

  call_message message_in(Traffic::Call::Reader r) {
    using Call = Traffic::Call;
    const auto token = r.getToken();
    switch (r.which()) {
      case Call::PUBLISH:
        return publish_batch{{}, {}, all<arrival>(r.getPublish()), {{}, r.getIncarnation(), r.getHeard()}};
      case Call::ARRIVE: return arrived{{}, all<arrival>(r.getArrive())};
      case Call::ANSWER:
        return answer_held{all<held_answer>(r.getAnswer().getAnswers()),
                           all<credit_grant>(r.getAnswer().getGrants()),
                           all<message_grant>(r.getAnswer().getMessageGrants())};
      case Call::CONSUME: return consumer_in(r.getConsume(), token);
      case Call::CANCEL: return cancel_consumer{{}, token, {r.getCancel()}};
      case Call::FETCH:
        return fetch_message{{}, {}, token, {r.getFetch().getHolder()}, r.getFetch().getAcknowledges()};
      case Call::RELEASE:
        return release_holders{all<consumer_id>(r.getRelease()), all<sequence_range>(r.getFailed())};
      case Call::PURGE: return purge_queue{{}, token};
      case Call::AWAIT_ERASED: return await_erased{{}, token, r.getPatient()};
      case Call::INSPECT: return inspect_queue{{}, token};
      case Call::REMOVE:
        return delete_queue{{}, token, r.getRemove().getIfUnused(), r.getRemove().getIfEmpty()};
      case Call::SHARE_LIMIT:
        if (r.getLimit() == 0) fault_ = "no limit to share";
        return share_limit{{}, token, nullptr, all<consumer_id>(r.getShareLimit())};
    }
    fault_ = "a call that this version does not know";
    return {};
  }

  news_message message_in(Traffic::News::Reader r) {
    using News = Traffic::News;
    const auto token = r.getToken();
    switch (r.which()) {
      case News::DELIVER:
        return deliver{all<delivery>(r.getDeliver()), nullptr, all<credit_report>(r.getReports())};
      case News::SETTLED: return settled{all<settlement>(r.getSettled()), text_of(r.getRejectedBy())};
      case News::CANCELLED: {
        // A queue that gets a new port takes back all that is held.
        const auto told = r.getCancelled();
        return consumer_cancelled{{told.getConsumer()},
                                  told.getTookTooLong(),
                                  told.getMayReturn(),
                                  told.getMayReturn(),
                                  told.getBrowseEnd()};
      }
      case News::DONE: return reply{token, done{}, r.getFirstOffset()};
      case News::REFUSED:
        return reply{token, refusal{up_to(refusal::kind::internal_error, r.getRefused().getWhy()),
                                    text_of(r.getRefused().getText())}};
      case News::COUNTS:
        return reply{token, queue_counts{r.getCounts().getReady(), r.getCounts().getConsumers()}};
      case News::REMOVED: return reply{token, messages_removed{r.getRemoved()}};
      case News::FETCHED: {
        fetched got{std::nullopt, r.getFetched().getRemaining()};
        if (r.getFetched().hasDelivery()) got.message = get(r.getFetched().getDelivery());
        return reply{token, std::move(got)};
      }
    }
    fault_ = "news that this version does not know";
    return {};
  }

  queue_call get(Traffic::Call::Reader r) {
    return {get(r.getTo()),
            message_in(r),
            {r.getClient()},
            {r.getLimit()},
            r.getLimitMost(),
            text_of(r.getDepartedWho()),
            text_of(r.getDepartedWhy())};
  }

  static holder_set::entry get(Traffic::HolderEntry::Reader r) { return {{r.getNode()}, r.getSince()}; }
  holder_set get(Traffic::HolderSet::Reader r) {
    return {r.getEpoch(), r.getRank(), all<holder_set::entry>(r.getEntries())};
  }
  mailbox_claims::holder get(Traffic::Holder::Reader r) {
    if (!r.getCall().isConsume()) fault_ = "a claim without a consumer";
    return {get(r.getCall()), r.getConsumes(), r.getRank(), all<sequence_range>(r.getHeld())};
  }
  mailbox_claims get(Traffic::Claims::Reader r) {
    return {get(r.getTo()), all<mailbox_claims::holder>(r.getHolders()), all<held_answer>(r.getAnswers())};
  }
  lead_part get(Traffic::Lead::Reader r) {
    lead_part out{
        {r.getGroup()}, r.getEpoch(), r.getAttachment(), up_to(lead_step::probe, r.getStep()), r.getTime()};
    if (r.hasHolderSet()) out.holder_nodes = get(r.getHolderSet());
    out.claimed = all<mailbox_claims>(r.getClaimed());
    return out;
  }

  traffic_item get(Traffic::Item::Reader r) {
    using Item = Traffic::Item;
    switch (r.which()) {
      case Item::CALL: return get(r.getCall());
      case Item::CLIENT_GONE: return client_gone{{r.getClientGone()}};
      case Item::LIMIT_ANSWERED:
        return limit_answered{{r.getLimitAnswered().getLimit()}, r.getLimitAnswered().getCount()};
      case Item::NEWS:
        return client_news{{r.getNews().getClient()}, message_in(r.getNews()), r.getNews().getRank()};
      case Item::DIRECT_REPLY:
        return direct_reply{text_of(r.getDirectReply().getAddress()),
                            message_at(r.getDirectReply().getMessage())};
      case Item::PARCEL:
        return parcel{get(r.getParcel().getTo()),
                      r.getParcel().getAfter(),
                      all<parcel::letter>(r.getParcel().getLetters()),
                      {r.getParcel().getOutbox()}};
      case Item::RECEIPT:
        return receipt{{r.getReceipt().getOutbox()},
                       {},
                       r.getReceipt().getNumber(),
                       all<sequence_range>(r.getReceipt().getTaken())};
    }
    fault_ = "an item that this version does not know";
    return {};
  }

  const frame& from_;
  const char* fault_ = nullptr;
};

}  // namespace

result<traffic> traffic_in(const frame& from) { return traffic_reader{from}.read(); }

}  // namespace posthorn::cluster
