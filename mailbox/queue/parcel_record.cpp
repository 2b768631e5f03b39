#include "mailbox/queue/parcel_record.hpp"

#include "mailbox/message/link_parcel.hpp"

namespace posthorn {

void recorded_parcel::add(std::uint64_t position, sequence at) {
  const bool continues = !runs.empty() && runs.back().sequences.last.value + 1 == at.value &&
                         position - runs.back().position == at.value - runs.back().sequences.first.value;
  if (!continues) runs.push_back({position, {at, at}});
  runs.back().sequences.last = at;
}

std::vector<sequence_range> encode_parcel_record(std::span<const recorded_parcel> parcels) {
  std::vector<sequence_range> out;
  for (const auto& one : parcels) {
    out.push_back({{one.link}, {one.id}});
    out.push_back({{one.runs.size()}, {}});
    for (const auto& run : one.runs) {
      out.push_back({{run.position}, {}});
      out.push_back(run.sequences);
    }
  }
  return out;
}

result<std::vector<recorded_parcel>> read_parcel_record(std::span<const sequence_range> pairs) {
  const auto malformed = [] { return corrupted("the record of its link parcels is malformed"); };
  std::vector<recorded_parcel> out;
  while (!pairs.empty()) {
    if (pairs.size() < 2 || pairs[1].first.value > pairs.size() / 2 - 1) return malformed();
    auto& one = out.emplace_back(recorded_parcel{pairs[0].first.value, pairs[0].last.value});
    one.runs.resize(pairs[1].first.value);
    pairs = pairs.subspan(2);
    for (auto& run : one.runs) {
      run = {pairs[0].first.value, pairs[1]};
      pairs = pairs.subspan(2);
      const auto [first, last] = run.sequences;
      if (last < first || last.value >= parcel_id_min || last.value - first.value >= parcel_count_max)
        return malformed();
    }
  }
  return out;
}

}  // namespace posthorn
