// A stream of AMQP 1.0 and SASL frames.
//
// Beyond not crashing, this must hold:
//   1. A rejection says why.
//   2. A decoded performative can be written, and the result reads back to the same bytes.
//   3. The echoed filters of a source give the same selector as the requested ones.
#include "gateway/amqp10/filter.hpp"
#include "gateway/amqp10/performatives.hpp"
#include "tests/fuzz/invariant.hpp"

using namespace posthorn::amqp10;
using posthorn::fuzz::require;

namespace {

void check_filters(const auto&) {}

void check_filters(const attach_frame& attach) {
  const filter_context context{.is_stream = true, .publisher = "me"};
  const auto applied = apply_filters(attach.source ? attach.source->filter : value{}, context);
  if (!applied) return;
  const auto again = apply_filters(value::of(applied->echo), context);
  require(again && again->selector == applied->selector && again->echo == applied->echo,
          "the echo is the same filter");
}

std::string written(const auto& decoded) {
  std::string out;
  std::visit([&](const auto& body) { append_frame(out, 0, body); }, decoded);
  return out;
}

void check_body(std::string_view body, const auto& decode) {
  const auto decoded = decode(body);
  require(decoded || !decoded.error().text.empty(), "a rejection says why");
  if (!decoded) return;
  std::visit([](const auto& one) { check_filters(one); }, *decoded);
  const auto first = written(*decoded);
  const auto again = decode(read_frame(first, first.size()).value().body);
  require(again && written(*again) == first, "a performative survives writing and reading");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  for (std::string_view input{reinterpret_cast<const char*>(data), size};;) {
    const auto next = read_frame(input, 65'536);
    if (!next || next->size == 0) return 0;
    check_body(next->body, decode_performative);
    check_body(next->body, decode_sasl);
    input.remove_prefix(next->size);
  }
}
