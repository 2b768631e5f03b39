// The reasons of errors, which workers and AMQP consumers send.
//
// Beyond not crashing, this must hold:
//   1. A plain text never yields a code.
//   2. A code and data that were read are written and read again unchanged, also from a shortened reason.
//   3. Any data is either readable or left out.
#include "base/error_info.hpp"
#include "base/result.hpp"
#include "base/stack_trace.hpp"

#include <cstddef>
#include <cstdint>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using posthorn::expects, posthorn::read_reason, posthorn::write_reason;
  const std::string text{reinterpret_cast<const char*>(data), size};
  expects(!read_reason(write_reason(text)).info, "a plain text has no code");
  if (const auto parts = read_reason(text); parts.info) {
    const auto again = read_reason(write_reason(parts.text, parts.info));
    expects(again.info && again.info->code == parts.info->code && again.text == parts.text,
            "a reason can be written again");
    expects(read_reason(posthorn::cut_reason(text, 40)).info == parts.info, "a short reason keeps its code");
  }
  const auto written = write_reason("x", posthorn::error_info{"c", text});
  expects(read_reason(written).info.has_value() != written.starts_with("x ("),
          "data is readable or left out");
  return 0;
}
