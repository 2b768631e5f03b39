// Handles Fetch. It reads a few partitions at a time, in the order of the request, until the response is large enough.
// A request for several partitions first asks all of them for their ends, so that idle ones delay nothing.
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/partitions.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/routing/topics.hpp"

#include <deque>
#include <map>
#include <set>

namespace posthorn::kafka {

namespace {

constexpr std::int64_t fetch_size_max = std::int64_t{50} << 20U;
// A fetch stops reading at this size, which fits the I/O thread's output buffer, or at the second if memory is short.
constexpr std::int64_t fetch_size_usual = std::int64_t{3} << 20U, fetch_size_scarce = std::int64_t{64} << 10U;
constexpr std::size_t parallel_reads_max = 4;
constexpr std::chrono::milliseconds fetch_wait_max = std::chrono::minutes{5};
// This long after `max_wait_ms`, a silent partition no longer delays the reads of others, and then the response.
constexpr std::chrono::seconds probe_grace{1}, fetch_grace{5};

std::string_view piece_of(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

// KafkaJS takes at most one entry for each record, from the front. So the entries have the order in which their
// transactions appear among the batches.
std::vector<fetch_response_transaction> aborted_transactions_in(const partition_answer& found) {
  std::map<std::pair<std::int64_t, std::int64_t>, fetch_response_transaction> unseen;
  for (const auto& one : found.aborted) unseen[{one.producer, one.marker}] = {one.producer, one.first};
  std::vector<fetch_response_transaction> out;
  for (const auto& batch : found.batches) {
    if (unseen.empty()) break;
    const auto producer = header_of(batch.bytes->body()).producer;
    const auto next = unseen.lower_bound({producer, batch.offset});
    if (next != unseen.end() && next->second.producer_id == producer &&
        next->second.first_offset < batch.next_offset)
      out.push_back(unseen.extract(next).mapped());
  }
  for (const auto& [key, one] : unseen) out.push_back(one);
  return out;
}

class fetch_run {
public:
  fetch_run(call& c, fetch_request& request) : call_{c}, request_{request} {}

  void start() {
    const bool is_scarce = call_.shared().responses.is_contended();
    target_ =
        std::clamp<std::int64_t>(request_.max_bytes, 1, is_scarce ? fetch_size_scarce : fetch_size_usual);
    for (auto& topic : request_.topics) add(topic);
    is_due_ |= request_.max_wait_ms <= 0;
    for (std::size_t i = 0; i < sources_.size(); ++i) {
      if (!sources_[i].partition) continue;
      sources_[i].on_growth = std::make_shared<const std::function<void()>>(
          [this, i, to = call_.handle()] { to.post([this, i] { on_growth(i); }); });
      if (sources_.size() == 1) {
        readable_.insert(i);
      } else {
        ask(i, 0);
      }
    }
    proceed();
    call_.after(std::min(std::chrono::milliseconds{request_.max_wait_ms}, fetch_wait_max), [this] {
      is_due_ = true;
      proceed();
      call_.after(probe_grace, [this] {
        is_late_ = true;
        proceed();
      });
      call_.after(fetch_grace, [this] { respond(); });
    });
  }

private:
  struct source {
    const fetch_request_partition& wanted;
    queue_ptr partition;
    partition_answer found;  // the latest answer, with the batches of all answers
    std::shared_ptr<const std::function<void()>> on_growth{};
    std::int64_t size = 0;
    bool is_asked = false, has_grown = false;

    [[nodiscard]] std::int64_t next_offset() const {
      return found.batches.empty() ? wanted.offset : found.batches.back().next_offset;
    }
  };

  void add(fetch_request_topic& topic) {
    const auto* const by_id = call_.version() >= 13 ? find_topic(call_.snapshot(), topic.id) : nullptr;
    if (by_id != nullptr) topic.name = by_id->definition.name;
    for (const auto& wanted : topic.partitions) {
      found_partition found{.error =
                                call_.is_current() ? error_code::unknown_topic_id : error_code::not_leader};
      if (call_.version() < 13 || by_id != nullptr)
        found = access_partition(call_, topic.name, wanted.index, permission::read);
      if (found.stream && call_.version() < 10 && requires_zstd(topic.name))
        found = {.error = error_code::unsupported_compression_type};
      is_due_ |= !found.stream;
      sources_.push_back({wanted, found.stream, {found.stream ? error_code::not_leader : found.error}});
    }
  }

  // Only the setting counts, not the batches: kafka-python 2.0 reads zstd, but fetches with version 4.
  bool requires_zstd(const std::string& topic) {
    const auto& config = find_topic(call_.snapshot(), topic)->topic->config;
    const auto found = config.find("compression.type");
    return found != config.end() && found->second == "zstd";
  }

  // With a size of 0, it only asks for the end of the log.
  void ask(std::size_t i, std::int64_t size) {
    auto& one = sources_[i];
    one.is_asked = true;
    ++(size == 0 ? probes_ : reads_);
    reserved_ += size;
    ask_partition(call_, *one.partition,
                  fetch_batches{one.next_offset(), static_cast<std::uint64_t>(size), size != 0,
                                one.wanted.current_leader_epoch, one.on_growth, /*is_browsing=*/false,
                                reads_committed()},
                  call_.later<partition_answer>(
                      [this, i, size](partition_answer answer) { on_answer(i, size, answer); }));
  }

  void on_answer(std::size_t i, std::int64_t asked_size, partition_answer& answer) {
    auto& one = sources_[i];
    one.is_asked = false;
    --(asked_size == 0 ? probes_ : reads_);
    reserved_ -= asked_size;
    one.found.error = answer.error;
    one.found.start = answer.start;
    one.found.end = answer.end;
    one.found.stable = answer.stable;
    if (!answer.batches.empty() && !answer.aborted.empty()) {
      one.found.aborted = std::move(answer.aborted);
      is_due_ = true;  // A compaction before a further read could remove the markers of these ranges.
    }
    for (auto& batch : answer.batches) {
      one.size += std::ssize(batch.bytes->body());
      size_ += std::ssize(batch.bytes->body());
      one.found.batches.push_back(std::move(batch));
    }
    const bool has_more = one.next_offset() < (reads_committed() ? answer.stable : answer.end);
    if (answer.error != error_code::none || (has_more && !answer.batches.empty())) {
      is_due_ = true;
    } else if ((has_more && asked_size == 0) || (one.has_grown && !is_satisfied())) {
      readable_.insert(i);
    }
    one.has_grown = false;
    proceed();
  }

  void on_growth(std::size_t i) {
    sources_[i].has_grown = sources_[i].is_asked;
    if (sources_[i].is_asked || is_satisfied()) return;
    readable_.insert(i);
    proceed();
  }

  [[nodiscard]] bool reads_committed() const noexcept { return request_.isolation_level != 0; }

  [[nodiscard]] bool is_satisfied() const {
    return is_due_ || size_ >= std::min<std::int64_t>(request_.min_bytes, target_);
  }

  void proceed() {
    // Waiting for all ends keeps the order of the request, which clients rotate so that no partition starves.
    const bool may_read = probes_ == 0 || is_late_;
    while (may_read && !readable_.empty() && reads_ < parallel_reads_max && size_ + reserved_ < target_) {
      const auto i = readable_.extract(readable_.begin()).value();
      const auto room = sources_[i].wanted.max_bytes - sources_[i].size;
      if (room <= 0 && sources_[i].size != 0) {
        is_due_ = true;
      } else {
        ask(i, std::clamp<std::int64_t>(room, 1, target_ - size_ - reserved_));
      }
    }
    memory_ = {call_.shared().responses, static_cast<std::size_t>(size_ + reserved_)};
    if (probes_ + reads_ == 0 && is_satisfied()) respond();
  }

  void respond() {
    fetch_response response;
    auto next = sources_.begin();
    for (const auto& topic : request_.topics) {
      auto& results = response.topics.emplace_back(fetch_response_topic{topic.name, topic.id}).partitions;
      // The permission may have been revoked during the wait.
      const bool is_allowed = call_.may(permission::read, topic.name);
      for (; results.size() < topic.partitions.size(); ++next) {
        if (next->partition && !is_allowed) next->found.error = error_code::topic_authorization_failed;
        results.push_back(result_of(*next));
      }
    }
    auto& out = call_.connection()->out();
    out.reserve(out.size() + static_cast<std::size_t>(sent_) + 64 * sources_.size() + 1024);
    call_.respond(std::move(response));
  }

  fetch_response_partition result_of(const source& one) {
    fetch_response_partition result{one.wanted.index, one.found.error};
    result.aborted_transactions.emplace();
    if (result.error != error_code::none) return result;
    const auto limit =
        std::min({sent_ + one.wanted.max_bytes, std::int64_t{request_.max_bytes}, fetch_size_max});
    auto& pieces = result.records.pieces;
    std::int64_t record_count = 0;
    for (const auto& batch : one.found.batches) {
      const auto bytes = batch.bytes->body();
      if (sent_ != 0 && sent_ + std::ssize(bytes) > limit) break;
      pieces.push_back(piece_of(prefixes_.emplace_back(prefix_of(batch))));
      pieces.push_back(piece_of(bytes.subspan(batch_prefix_size)));
      sent_ += std::ssize(bytes);
      if (const auto header = header_of(bytes); !header.is_control()) record_count += header.count;
    }
    if (record_count != 0) count_deliveries(*one.partition, record_count);
    result.high_watermark = one.found.end;
    result.last_stable_offset = one.found.stable;
    result.aborted_transactions = aborted_transactions_in(one.found);
    result.log_start_offset = one.found.start;
    return result;
  }

  void count_deliveries(const queue_definition& partition, std::int64_t record_count) const {
    call_.connection()->served().deliveries->inc(record_count);
    auto& meter = call_.shared().node.flows;
    if (!meter.is_on()) return;
    const flow_end consumer{flow_role::consumer, call_.connection()->session().flow_name()};
    meter.count({{{call_.vhost().name(), {flow_role::queue, partition.name}, consumer},
                  static_cast<std::uint64_t>(record_count)}});
  }

  call& call_;
  fetch_request& request_;
  std::vector<source> sources_;
  std::set<std::size_t> readable_;
  std::size_t probes_ = 0, reads_ = 0;                            // unanswered
  std::int64_t target_ = 0, reserved_ = 0, size_ = 0, sent_ = 0;  // bytes of batches
  bool is_due_ = false;   // The response does not wait for new records.
  bool is_late_ = false;  // Reads do not wait for the ends of other partitions.
  publish_budget::share memory_;
  std::deque<std::array<std::byte, batch_prefix_size>> prefixes_;
};

}  // namespace

void handle(call& c, fetch_request& request) {
  if (request.session_id != 0 || request.session_epoch > 0)
    return c.respond(fetch_response{.error = error_code::fetch_session_id_not_found});
  c.keep<fetch_run>(c, request).start();
}

}  // namespace posthorn::kafka
