// Frames of the worker protocol. A frame must decode alike however it is split, and survive being encoded again.
#include "durable/workers/node_side/run_items.hpp"
#include "durable/workers/protocol/frame.hpp"
#include "durable/workers/worker_side/run_entries.hpp"

#include <cstdlib>

namespace {

using namespace posthorn::workers;

// A C++ worker must be able to read each entry that the node has accepted from one.
void check_run_result(const item& given, bool is_capnp) {
  run_result accepted;
  try {
    for (const auto& entry : fields{given}.objects("history")) (void)history_entry_in(entry);
    accepted = run_result_in(fields{given}, is_capnp);
  } catch (const invalid_item&) {
    return;
  }
  for (const auto& entry : accepted.entries) {
    item page;
    page.head = entry_fields(entry, page, is_capnp);
    if (is_capnp && history_entry_in(fields{page}).spec.kind != entry.spec.kind) std::abort();
  }
}

void check_frame(std::string_view input) {
  frame_reader reader;
  posthorn::result<std::size_t> size = std::size_t{0};
  const auto step = 1 + input.size() % 7;
  for (std::size_t known = 0; size && *size == 0 && known < input.size(); known += step)
    size = reader.read(input.substr(0, known + step));
  const bool is_complete = size && *size != 0;
  const auto whole = decode_frame(is_complete ? input.substr(0, *size) : input);
  if (whole.has_value() != is_complete) std::abort();
  if (!whole) return;
  for (const auto& one : *whole) {
    for (const bool is_capnp : {false, true}) check_run_result(one, is_capnp);
  }
  const auto encoded = encode_frame(*whole);
  if (encoded != encode_frame(reader.take())) std::abort();
  const auto again = decode_frame(encoded);
  if (!again || encode_frame(*again) != encoded) std::abort();
}

void check_any_text(std::string_view text) {
  item one{.bodies = {std::string{text}}};
  one.head["text"] = text;
  const auto decoded = decode_frame(encode_frame({&one, 1}));
  if (!decoded || decoded->at(0).bodies != one.bodies) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  check_frame(input);
  check_any_text(input);
  return 0;
}
