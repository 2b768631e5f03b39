#include "gateway/kafka/truncated_offsets.hpp"

#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/partitions.hpp"
#include "mailbox/kafka/leader_epoch.hpp"
#include "mailbox/routing/topics.hpp"

#include <utility>

namespace posthorn::kafka {
namespace {

// Works in rounds. Each asks the leaders for the epochs that this node does not know, or for the offsets at which they began.
class offset_correction {
public:
  offset_correction(call& c, group_answer answer, std::function<void(group_answer)> then)
      : call_{c}, answer_{std::move(answer)}, then_{std::move(then)} {}

  void start() {
    for (auto& topic : answer_.group.offsets) {
      for (auto& one : topic.partitions) {
        if (one.offset > 0) open_.push_back({topic.topic, &one});
      }
    }
    run_round();
    if (then_) call_.after(leader_timeout, [this] { finish(); });
  }

private:
  static constexpr std::chrono::milliseconds leader_timeout{3000}, retry_delay{100};

  struct entry {
    std::string_view topic;
    partition_offset* committed = nullptr;
    bool is_suspect = false, is_done = false;
  };

  void run_round() {
    if (!then_) return;
    const broker_view brokers{call_};
    lacks_leader_ = false;
    for (auto& one : open_) check(one, brokers);
    if (unanswered_ == 0) end_round();
  }

  void check(entry& one, const broker_view& brokers) {
    auto& shared = call_.shared();
    const auto date = one.committed->committed_at;
    const auto partition = find_partition(call_.snapshot(), one.topic, one.committed->partition);
    const auto epoch = partition ? shared.epochs.find(partition->id) : std::nullopt;
    one.is_suspect = epoch && began_after_commit(*epoch, date, shared.node.clock.cluster_time());
    one.is_done = !partition || (epoch && !one.is_suspect);
    if (one.is_done) return;
    const auto leader = brokers.leader_of(*partition);
    lacks_leader_ |= !leader;
    if (!leader) return;
    ++unanswered_;
    ask_partition_at(
        call_, *leader, *partition,
        epoch ? partition_request{find_epoch_end{epoch_of_date(date)}} : find_offset{},
        call_.later<partition_answer>([this, &one, id = partition->id](const partition_answer& found) {
          if (then_) on_answer(one, id, found);
        }));
  }

  void on_answer(entry& one, mailbox_id partition, const partition_answer& found) {
    if (found.error != error_code::none) {
      lacks_leader_ = true;
    } else if (!one.is_suspect) {
      call_.shared().epochs.put(partition, found.epoch);
    } else {
      one.is_done = true;
      if (found.offset >= 0 && found.offset < one.committed->offset) {
        one.committed->offset = found.offset;
        one.committed->epoch = -1;
        call_.shared().node.counters.offsets_corrected->inc();
      }
    }
    if (--unanswered_ == 0) end_round();
  }

  void end_round() {
    std::erase_if(open_, [](const entry& one) { return one.is_done; });
    if (open_.empty()) return finish();
    call_.after(lacks_leader_ ? retry_delay : std::chrono::milliseconds{}, [this] { run_round(); });
  }

  void finish() {
    const auto then = std::exchange(then_, nullptr);
    if (!then) return;
    for (const auto& one : open_) {
      if (one.is_suspect && !one.is_done) return then({error_code::coordinator_loading});
    }
    then(std::move(answer_));
  }

  call& call_;
  group_answer answer_;
  std::function<void(group_answer)> then_;  // Null after the end.
  std::vector<entry> open_;
  std::size_t unanswered_ = 0;
  bool lacks_leader_ = false;
};

}  // namespace

void correct_truncated_offsets(call& c, group_answer answer, std::function<void(group_answer)> then) {
  c.keep<offset_correction>(c, std::move(answer), std::move(then)).start();
}

}  // namespace posthorn::kafka
