#include "gateway/kafka/produce.hpp"

#include "broker/kafka/reader_threads.hpp"
#include "broker/limits/quota_registry.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/partitions.hpp"
#include "gateway/kafka/transaction_access.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

namespace {

// An I/O thread checks up to this many decompressed bytes of a request.
constexpr std::size_t inline_check_size = std::size_t{64} << 10U;
// Without compression, a check costs about 0.2 ms per MiB, which is less than the handover to a reader thread.
constexpr std::size_t inline_plain_size = std::size_t{512} << 10U;
// After this time, a check lets the other jobs of the reader threads run.
constexpr std::chrono::milliseconds check_slice{5};

using batch_verdict = std::variant<envelope_ptr, failure>;

struct unchecked_batch {
  envelope_ptr bytes;
  std::shared_ptr<const topic_definition> topic;
};

std::vector<batch_verdict> check_some(std::span<unchecked_batch> batches, std::int64_t date) {
  const auto deadline = std::chrono::steady_clock::now() + check_slice;
  std::vector<batch_verdict> verdicts;
  for (auto& one : batches) {
    try {
      verdicts.push_back(check_batch(std::move(one.bytes), one.topic->settings, date));
    } catch (...) {
      verdicts.emplace_back(failure{error_code::unknown_server_error, current_exception_text()});
    }
    if (std::chrono::steady_clock::now() >= deadline) break;
  }
  return verdicts;
}

std::optional<failure> check_produce(call& c, const produce_request& request) {
  if (c.version() < 3) return failure{error_code::unsupported_version};
  if (auto no =
          request.transactional_id ? check_transactional_id(c, *request.transactional_id) : std::nullopt) {
    if (no->code == error_code::coordinator_not_available) no->code = error_code::not_leader;
    return no;
  }
  if (request.acks < -1 || request.acks > 1)
    return failure{error_code::invalid_required_acks, "acks must be -1, 0 or 1"};
  return std::nullopt;
}

class produce_run {
public:
  produce_run(call& c, const produce_admission& admission)
      : call_{c},
        node_{c.shared().node},
        on_submitted_{admission.on_submitted},
        memory_{std::make_shared<publish_budget::share>(node_.publishes, admission.size)} {}

  void start(const produce_request& request, std::string_view blocked_by) {
    wants_response_ = request.acks != 0;
    transactional_id_ = request.transactional_id;
    const auto invalid = check_produce(call_, request);
    response_.topics.reserve(request.topics.size());
    for (const auto& topic : request.topics) {
      auto& results = response_.topics.emplace_back(produce_response_topic{topic.name}).partitions;
      results.reserve(topic.partitions.size());
      for (const auto& partition : topic.partitions) {
        auto& result =
            results.emplace_back(produce_response_partition{partition.index, error_code::request_timed_out});
        if (const auto no = invalid ? invalid : add(topic.name, partition, blocked_by, result))
          refuse(result, *no);
      }
    }
    check_inline();
    proceed();
    call_.after(request_timeout(request.timeout_ms), [this] { respond(); });
  }

private:
  struct destination {
    queue_ptr partition;
    std::shared_ptr<exchange_stats> figures;
    produce_response_partition* result;
    bool has_allowed_size;
  };

  void refuse(produce_response_partition& result, const failure& why) {
    result.error = why.code;
    if (!why.text.empty()) result.error_message = why.text;
    for (const auto& record : why.records) {
      if (++invalid_records_ > record_failure::named_max) break;
      result.record_errors.push_back({record.index, std::string{record.text}});
    }
  }

  std::optional<failure> add(const std::string& name, const produce_request_partition& wanted,
                             std::string_view blocked_by, produce_response_partition& result) {
    auto found = access_partition(call_, name, wanted.index, permission::write);
    if (!found.stream) return failure{found.error};
    if (!blocked_by.empty())
      return failure{error_code::not_enough_replicas, "producers are blocked: " + std::string{blocked_by}};
    const auto bytes = std::as_bytes(std::span{wanted.records->pieces.front()});
    if (call_.version() < 7 && bytes.size() >= batch_header_size &&
        header_of(bytes).compression() == codec::zstd)
      return failure{error_code::unsupported_compression_type};
    const auto& exchange = *find_topic(call_.snapshot(), name);
    batches_->push_back({make_envelope({}, {}, {}, /*persistent=*/true, bytes), exchange.topic});
    destinations_.push_back({std::move(found.stream), exchange.figures, &result,
                             std::ssize(bytes) <= exchange.topic->settings.max_message_bytes});
    return std::nullopt;
  }

  void check_inline() {
    for (auto& one : *batches_) {
      const auto bytes = one.bytes->body();
      const bool is_plain =
          bytes.size() >= batch_header_size && header_of(bytes).compression() == codec::none;
      const auto work_max = (is_plain ? inline_plain_size : inline_check_size) / batches_->size();
      if (bytes.size() > work_max) return;
      auto verdict = check_batch(one.bytes, one.topic->settings, node_.clock.date(), work_max);
      if (const auto* const batch = std::get_if<envelope_ptr>(&verdict); batch != nullptr && !*batch) return;
      one.bytes.reset();
      submit(verdict);
    }
  }

  void proceed() {
    if (has_bomb_) return respond_if_complete();
    if (checked_ == destinations_.size()) {
      on_submitted_();
      return respond_if_complete();
    }
    const auto then = call_.later<std::vector<batch_verdict>>([this](std::vector<batch_verdict> verdicts) {
      for (auto& verdict : verdicts) submit(verdict);
      proceed();
    });
    node_.readers->post([then, batches = batches_, first = checked_, date = node_.clock.date(),
                         memory = memory_] { then(check_some(std::span{*batches}.subspan(first), date)); });
  }

  void submit(batch_verdict& verdict) {
    if (has_bomb_) return;
    const auto& to = destinations_[checked_++];
    if (const auto* const no = std::get_if<failure>(&verdict)) {
      has_bomb_ = no->code == error_code::message_too_large && to.has_allowed_size;
      return refuse(*to.result, *no);
    }
    auto& batch = std::get<envelope_ptr>(verdict);
    const auto header = header_of(batch->body());
    if (header.is_transactional() && !transactional_id_)
      return refuse(*to.result,
                    {error_code::invalid_record, "a transactional batch needs a transactional id"});
    charge(static_cast<std::uint64_t>(header.count), batch->body().size());
    ++unanswered_;
    const auto owner = transactional_id_ ? transaction_owner(*transactional_id_, header.producer) : 0;
    auto then = call_.later<partition_answer>(
        [this, &to, header](const partition_answer& answer) { on_answer(to, header, answer); });
    ask_partition(
        call_, *to.partition, append_batch{std::move(batch), owner},
        [then = std::move(then), memory = memory_](partition_answer answer) { then(std::move(answer)); });
  }

  void charge(std::uint64_t record_count, std::size_t size) {
    if (!node_.quotas->is_in_use()) return;
    auto& account = *call_.vhost().account;
    node_.quotas->count(account, 1, size);
    const auto delay = node_.quotas->charge(account, record_count - std::exchange(admitted_records_, 0),
                                            quota_registry::time{actor_status::now()});
    const auto milliseconds = std::chrono::duration_cast<std::chrono::milliseconds>(delay).count();
    call_.set_throttle_time(static_cast<std::int32_t>(std::min<std::int64_t>(milliseconds, INT32_MAX)));
  }

  void on_answer(const destination& to, const batch_header& header, const partition_answer& answer) {
    to.result->error = answer.error;
    if (answer.error == error_code::none) {
      to.result->base_offset = answer.offset;
      to.result->log_start_offset = answer.start;
      if ((header.attributes & batch_header::log_append_time) != 0)
        to.result->log_append_time_ms = header.timestamp_max;
      const auto count = static_cast<std::uint32_t>(header.count);
      call_.connection()->served().publishes->inc(count);
      node_.figures.add(node_event::received, count);
      node_.figures.add(node_event::routed, count);
      to.figures->add(node_.now(), count, count, 0);
      if (node_.flows.is_on()) {
        const flow_end producer{flow_role::publisher, call_.connection()->session().flow_name()};
        node_.flows.count(
            {{{call_.vhost().name(), producer, {flow_role::queue, to.partition->name}}, count}});
      }
    }
    --unanswered_;
    respond_if_complete();
  }

  void respond_if_complete() {
    if (unanswered_ == 0 && (has_bomb_ || checked_ == destinations_.size())) respond();
  }

  void respond() {
    if (wants_response_) {
      call_.respond(std::move(response_));
    } else {
      finish_silently();
    }
    if (has_bomb_)
      call_.connection()->close_for_error("it sent a batch that decompresses to more than 64 MiB");
  }

  void finish_silently() {
    call_.finish();
    for (const auto& topic : response_.topics) {
      for (const auto& partition : topic.partitions) {
        if (partition.error == error_code::none) continue;
        call_.shared().metrics.count_response(*call_.header().api, 0, {&partition.error, 1});
        return call_.connection()->close_for_error("a Produce request with acks=0 failed with error " +
                                                   std::to_string(static_cast<int>(partition.error)));
      }
    }
  }

  call& call_;
  node_context& node_;
  const std::function<void()> on_submitted_;
  const std::shared_ptr<publish_budget::share> memory_;
  // While a reader thread checks these, the call's thread does not touch them.
  const std::shared_ptr<std::vector<unchecked_batch>> batches_ =
      std::make_shared<std::vector<unchecked_batch>>();
  std::vector<destination> destinations_;  // one for each batch
  produce_response response_;
  std::size_t checked_ = 0, unanswered_ = 0, invalid_records_ = 0;
  std::uint64_t admitted_records_ = 1;  // The request's admission has already used this much of a rate quota.
  std::optional<std::string> transactional_id_;
  bool wants_response_ = true;
  bool has_bomb_ = false;  // A batch decompresses beyond the limit. No later one is checked.
};

}  // namespace

void produce(call& c, const produce_request& request, const produce_admission& admission) {
  c.keep<produce_run>(c, admission).start(request, admission.blocked_by);
}

}  // namespace posthorn::kafka
