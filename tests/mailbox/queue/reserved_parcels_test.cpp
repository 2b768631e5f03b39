#include "mailbox/queue/reserved_parcels.hpp"

#include "base/random.hpp"

#include <catch2/catch_test_macros.hpp>

#include <numeric>

namespace reserved_parcels_test {
namespace {

using namespace posthorn;
using mode = link_request::mode;

// A queue with one link, on a disk that the test commits to.
struct source {
  std::map<sequence, envelope_ptr> disk;
  std::vector<sequence_range> record;
  std::optional<mailbox> box;
  std::optional<reserved_parcels> parcels;
  effects out;
  consumer_id consumer{};
  std::uint64_t starts = 0;

  source() { restart(); }

  [[nodiscard]] std::vector<loaded_message> read(const load_request& request) const {
    std::vector<loaded_message> found;
    for (auto at = disk.lower_bound(request.where.first); at != disk.upper_bound(request.where.last); ++at)
      found.push_back({at->first, at->second});
    return found;
  }
  void restart() {
    recovered_mailbox recovered;
    for (const auto& [at, message] : disk) recovered.count_message(at, *message, 0);
    out.clear();
    box.emplace(true, mailbox_limits{}, recovered);
    parcels.emplace(
        *box, [this](const load_request& request) { return read(request); },
        reserved_parcels::survivors::persistent, ++starts << 32U);
    parcels->restore(read_parcel_record(record).value(), 0);
  }
  void run() {
    for (box->dispatch(out); out.load; box->dispatch(out)) {
      auto loaded = read(*std::exchange(out.load, std::nullopt));
      box->on_loaded(loaded);
    }
    parcels->collect(out);
    for (const auto& one : std::exchange(out.deliveries, {})) sent.push_back(one.message);
  }
  void publish(int number, bool persistent = true) {
    std::array one{arrival{make_envelope("", std::to_string(number), {}, persistent, {})}};
    box->publish(one, out);
  }
  void commit(bool has_space = true) {
    run();
    auto batch = box->take_batch();
    if (batch.empty()) return;
    const auto changed = parcels->take_record();
    if (has_space) {
      for (const auto& one : batch.appends) disk[one.at] = one.message;
      for (const auto& range : batch.erasures)
        disk.erase(disk.lower_bound(range.first), disk.upper_bound(range.last));
      if (changed) record = encode_parcel_record(*changed);
      box->on_committed(out);
    } else {
      box->on_not_committed(std::move(batch), out);
    }
    parcels->on_recorded(has_space);
    run();
  }
  void detach() {
    box->release(consumer);
    parcels->detach(consumer, 0);
    sent.clear();
  }
  void attach(mode what, const link_position& at = {}) {
    detach();
    ++consumer.value;
    parcels->attach({.id = consumer, .prefetch = 3}, {7, what, at.parcel, at.position}, out);
    run();
  }
  [[nodiscard]] link_parcel last_parcel() const {
    return read_parcel(sent.at(sent.size() - 1)->body()).value();
  }

  std::vector<envelope_ptr> sent;
};

// Returns the numbers that the destination has got through random crashes, full disks and reconnections.
std::vector<int> forwarded_through_faults(std::uint64_t seed, int count, bool keeps_record) {
  source queue;
  for (int number = 0; number < count; ++number) queue.publish(number);
  queue.commit();
  link_position destination;
  std::vector<int> arrived;
  queue.attach(mode::take);
  while (!queue.disk.empty()) {
    const auto choice = next_random(seed) % 12;
    if (choice == 0) {
      if (!keeps_record) queue.record.clear();
      queue.restart();
    }
    if (choice < 2) {
      queue.attach(mode::take, destination);
    } else if (choice < 6 || queue.sent.empty()) {
      queue.commit(choice != 2);
    } else {
      const auto parcel = queue.last_parcel();
      const auto next = std::ranges::find_if(parcel.messages, [&](const parcel_message& one) {
        return destination.parcel != parcel.head.parcel || one.position > destination.position;
      });
      if (next == parcel.messages.end()) {
        queue.parcels->acknowledge(std::array{sequence_range{{destination.parcel}, {destination.parcel}}},
                                   queue.out);
      } else {
        destination.accept(parcel.head, *next);
        arrived.push_back(std::stoi(std::string{next->routing_key}));
      }
    }
  }
  return arrived;
}

}  // namespace

TEST_CASE("a link gets each message once and in order, but not without the record [link 2]", "[parcels]") {
  std::vector<int> all(100);
  std::iota(all.begin(), all.end(), 0);
  for (std::uint64_t seed = 0; seed < 300; ++seed) REQUIRE(forwarded_through_faults(seed, 100, true) == all);
  CHECK(forwarded_through_faults(1, 100, false) != all);
}

TEST_CASE("a parcel waits for its messages and then for its record (P1, P2)", "[parcels]") {
  source queue;
  queue.attach(mode::take);
  queue.publish(0);
  queue.commit();
  CHECK(queue.record.empty());
  queue.commit(false);
  CHECK(queue.sent.empty());
  queue.commit();
  const auto id = queue.last_parcel().head.parcel;
  queue.attach(mode::take);
  CHECK(queue.sent.empty());
  queue.commit();
  CHECK(queue.last_parcel().head.parcel == id);
}

TEST_CASE("a parcel outlives a restart, until it is released", "[parcels]") {
  source queue;
  for (int number = 0; number < 5; ++number) queue.publish(number, number != 0);
  queue.commit();
  queue.attach(mode::take);
  queue.commit();
  const auto id = queue.last_parcel().head.parcel;
  queue.restart();
  CHECK(queue.box->ready_count() == 2);

  SECTION("its messages keep their positions when a transient one is lost") {
    queue.attach(mode::drain);
    queue.commit();
    CHECK(queue.last_parcel().messages.front().position == 2);
    CHECK(queue.parcels->finished_consumers().empty());
  }
  SECTION("a deleted link requeues what the destination lacks") {
    queue.attach(mode::release, {.parcel = id, .position = 2});
    CHECK(queue.box->ready_count() == 3);
    CHECK(queue.parcels->finished_consumers().empty());
    queue.commit();
    CHECK(queue.parcels->finished_consumers() == std::vector{queue.consumer});
    CHECK(queue.record.empty());
  }
  SECTION("an abandoned parcel is requeued") {
    CHECK(queue.parcels->next_abandoned_at() == reserved_parcels::abandoned_after.count());
    queue.parcels->release_detached(-1);
    CHECK(queue.box->ready_count() == 2);
    queue.parcels->release_detached(0);
    CHECK(queue.box->ready_count() == 4);
  }
}

TEST_CASE("a destination ignores a repeated request and an earlier copy of the link [link 3]", "[parcels]") {
  link_position at;
  CHECK_FALSE(at.admit({}));
  const link_parcel first{{.epoch = at.epoch, .serial = at.serial}};
  CHECK(at.admit(first));
  CHECK_FALSE(at.admit(first));
  const link_parcel second{{.epoch = at.epoch, .serial = at.serial}};
  CHECK_FALSE(at.admit({}));
  CHECK_FALSE(at.admit(second));
}

}  // namespace reserved_parcels_test
