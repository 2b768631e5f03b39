#include "cli/states/import_lines.hpp"

#include "cli/states/state_text.hpp"
#include "cli/temporary_directory.hpp"
#include "persist/store/store_copy.hpp"

#include <array>

namespace posthorn {
namespace {

// Otherwise, each of its lines would get an error that does not name the cause.
result<void> check_first_line(const numbered_line& line) {
  const auto& text = line.text;
  const std::string expected = ", and an import needs one JSON object on each line: ";
  if (text.starts_with('['))
    return refused("the input is a JSON array" + expected + "convert it with jq -c '.[]'");
  if (text.starts_with('{') && (text.ends_with('{') || text.ends_with('[')))
    return refused("the input is indented JSON" + expected + "convert it with jq -c .");
  if (text.starts_with("posthorn backup "))
    return refused("the input is a backup: read it with `posthorn actors export --from-backup`");
  if (!line.fault.empty())
    return refused("line " + std::to_string(line.number) + ": " + line.fault +
                   "; the input must be JSON Lines, not an array on one line or a compressed file");
  return {};
}

using kept_head = std::array<std::uint64_t, 3>;  // the number, and the sizes of the text and the fault

void write_kept_line(std::FILE* to, const numbered_line& line) {
  const kept_head head{line.number, line.text.size(), line.fault.size()};
  // `rewind` checks for errors.
  (void)std::fwrite(&head, sizeof head, 1, to);
  for (const auto* const text : {&line.text, &line.fault})
    (void)std::fwrite(text->data(), 1, text->size(), to);
}

result<std::optional<numbered_line>> read_kept_line(std::FILE* from) {
  kept_head head{};
  const bool has_line = std::fread(&head, sizeof head, 1, from) == 1;
  numbered_line out{head[0], std::string(head[1], '\0'), std::string(head[2], '\0')};
  for (auto* const text : {&out.text, &out.fault})
    text->resize(std::fread(text->data(), 1, text->size(), from));
  if (std::ferror(from) != 0) return from_errno("cannot read the temporary copy of the input");
  return has_line ? std::optional{std::move(out)} : std::nullopt;
}

}  // namespace

result<void> import_lines::keep_for_rewind() {
  const auto directory = temporary_directory::make();
  if (!directory) return directory.error();
  kept_.reset(std::fopen(((*directory)->path() / "lines").c_str(), "w+be"));
  if (!kept_) return from_errno("cannot create a file in " + (*directory)->path().string());
  return {};
}

result<void> import_lines::rewind() {
  if (std::fflush(kept_.get()) != 0 || std::ferror(kept_.get()) != 0 ||
      std::fseek(kept_.get(), 0, SEEK_SET) != 0)
    return refused("cannot keep a copy of the input: set TMPDIR to a directory with enough space");
  is_rewound_ = true;
  return {};
}

result<std::optional<numbered_line>> import_lines::next_line() {
  if (held_) return std::exchange(held_, std::nullopt);
  if (is_rewound_) return read_kept_line(kept_.get());
  auto line = reader_.next();
  if (!line || !*line) return line;
  if (auto r = std::exchange(has_begun_, true) ? result<void>{} : check_first_line(**line); !r)
    return r.error();
  if (kept_) write_kept_line(kept_.get(), **line);
  return line;
}

result<import_batch> import_lines::next_batch() {
  constexpr std::size_t count_max = 500, size_max = std::size_t{1} << 20U;
  import_batch out;
  for (std::size_t size = 0; out.lines.size() < count_max;) {
    auto line = next_line();
    if (!line) return line.error();
    if (!*line) break;
    auto actor = string_in(fields_of_json((*line)->text), "actor");
    size += (*line)->text.size();
    if (!out.lines.empty() && (size > size_max || out.actors.contains(actor))) {
      held_ = std::move(*line);
      break;
    }
    if (!actor.empty()) out.actors.emplace(std::move(actor), out.lines.size());
    out.lines.push_back(std::move(**line));
  }
  return out;
}

}  // namespace posthorn
