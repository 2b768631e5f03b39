#include "durable/workflows/step_keys.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <array>
#include "base/stack_trace.hpp"

namespace posthorn::workflows {

namespace {

class key_hash {
public:
  // A retry or a reset changes the nonce and clears the state. A run of 0.4 has no state.
  explicit key_hash(const run_record& run) : state_{run.key_state != 0 ? run.key_state : run.nonce} {}

  key_hash& add_bytes(std::span<const std::byte> bytes) {
    state_ = XXH3_64bits_withSeed(bytes.data(), bytes.size(), state_);
    return *this;
  }
  key_hash& add_text(std::string_view text) {
    return text.empty() ? *this : add_bytes(std::as_bytes(std::span{text}));
  }
  key_hash& add_value(const value_ptr& carried) { return carried ? add_bytes(carried->body) : *this; }
  key_hash& add_place(const history_entry& entry, std::uint8_t detail) {
    const std::array<std::uint32_t, 3> parts{entry.step, static_cast<std::uint32_t>(entry.what), detail};
    return add_bytes(std::as_bytes(std::span{parts}));
  }
  [[nodiscard]] std::uint64_t result() const noexcept { return state_ | 1U; }

private:
  std::uint64_t state_;
};

}  // namespace

std::uint64_t key_state_after(const run_record& run, const history_entry& entry) {
  using event = history_entry::event;
  const bool has_value =
      entry.what == event::begun || (entry.what == event::started && records_value(entry.spec.kind));
  // A note of C++ code describes a schema, which may grow. Any other note has values, such as computed defaults.
  const auto note =
      entry.note.starts_with(R"({"layout":)") ? std::string_view{} : std::string_view{entry.note};
  if (!has_value && !entry.is_delivery() && note.empty()) return run.key_state;
  const auto& how = entry.outcome;
  key_hash hash{run};
  hash.add_place(entry, static_cast<std::uint8_t>(how.end));
  // The reason of a timeout names a duration, and stack traces differ between machines.
  if (how.end == step_end::failed) hash.add_text(without_stack(how.reason));
  return hash.add_value(has_value ? entry.spec.input : how.result).add_text(note).result();
}

std::uint64_t id_of_step(const run_record& run, const history_entry& start) {
  return key_hash{run}
      .add_place(start, static_cast<std::uint8_t>(start.spec.kind))
      .add_text(start.spec.name)
      .result();
}

}  // namespace posthorn::workflows
