// The tests of replicas share a store that carries out the changes of one group, and can crash.
#pragma once

#include "persist/replicas/replica_writer.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

namespace posthorn {

using change_ptr = std::shared_ptr<const std::string>;

inline change_ptr change_of(mailbox_id mailbox, journal_batch batch, const atomic_writes& with = {},
                            const std::vector<mailbox_id>& dropped = {}) {
  const mailbox_write one{mailbox, &batch, &with};
  return std::make_shared<const std::string>(encoded({.mailboxes = {&one, 1}, .dropped = dropped}));
}

inline journal_batch appends_of(std::uint64_t first, std::uint64_t last, std::size_t padding = 0) {
  journal_batch out;
  for (auto at = first; at <= last; ++at)
    out.appends.push_back(append(at, std::to_string(at) + std::string(padding, '.')));
  return out;
}

inline journal_batch erasure_of(std::uint64_t first, std::uint64_t last) { return {{}, {{{first}, {last}}}}; }

struct replica_bench {
  static constexpr group_id group{7};

  explicit replica_bench(std::int64_t ahead = 0, std::uint64_t map = small_map)
      : clock_ahead{ahead}, map_size{map} {
    crash();
  }

  [[nodiscard]] replicas& reads() const { return s->replicas(); }
  [[nodiscard]] replica_writer& writer() const { return reads().writer(); }

  // All that was not written is forgotten.
  void crash() {
    s.reset();
    s = open_store(directory, map_size);
    found = recover(*s);
    index = writer().stored_index(group);
  }
  change_serial carry_out(change_ptr change) {
    return writer().carry_out(group, ++index, std::move(change), clock_ahead).value();
  }
  flush_report flush(const flush_request& request = {}) const { return writer().flush(request).value(); }
  [[nodiscard]] group_slice slice(std::string_view name, std::size_t size_max) const {
    return read_group_slice(writer().snapshot().value(), group, name, size_max, clock_ahead).value();
  }
  [[nodiscard]] result<void> take(const group_slice& one) const {
    return writer().write_slice(group, std::make_shared<const std::string>(one.data), clock_ahead);
  }
  [[nodiscard]] recovered_mailbox survey(mailbox_id mailbox) const {
    return reads().survey(mailbox, sequence_end, {}).value();
  }
  [[nodiscard]] group_digest digest() const {
    flush();
    return reads().digest(group).value().value();
  }
  // The store is closed afterwards.
  [[nodiscard]] verify_report verified() {
    s.reset();
    return verify(directory.path()).value();
  }

  scratch_directory directory;
  std::int64_t clock_ahead;
  std::uint64_t map_size;
  std::unique_ptr<store> s;
  recovered_store found;
  std::uint64_t index = 0;
};

}  // namespace posthorn
