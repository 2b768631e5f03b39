// Exported histories of runs. An accepted history has its steps in order, and survives being exported again.
#include "durable/workflows/export_format.hpp"
#include "durable/workflows/step_states.hpp"

#include <cstdlib>

namespace {

using namespace posthorn::workflows;

void check_run(const exported_run& run) {
  (void)states_of(run.entries);
  export_reader reader;
  std::optional<exported_run> again;
  for (std::size_t from = 0; from < run.entries.size(); ++from)
    again = reader.add_line(history_page(run, from, 1)).value();
  if (!again || history_page(*again, 0) != history_page(run, 0) || reader.finish()) std::abort();
  if (!reader.add_line(end_of_export(1)) || !reader.finish()) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  export_reader reader;
  page_collector pages;
  for (std::string_view rest{reinterpret_cast<const char*>(data), size}; !rest.empty();) {
    const auto line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    (void)pages.add(line);
    const auto run = reader.add_line(line);
    if (!run) break;
    if (*run && (*run)->failure.empty()) check_run(**run);
  }
  return 0;
}
