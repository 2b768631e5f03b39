#include "cluster/links/lane.hpp"

#include <algorithm>
#include <cstring>

namespace posthorn::cluster::linking {
namespace {

// A larger body follows its envelope, so that the receiver copies it as it comes and never all at once.
constexpr std::size_t inner_body_size_max = std::size_t{32} << 10U;
constexpr std::size_t envelope_size_max = inner_body_size_max + envelope::metadata_size_max;
constexpr std::size_t envelope_count_max = (std::size_t{1} << 24U) - 1;

// A frame has its sizes and its head. An envelope has its sizes, itself, and a body that follows it.
constexpr std::size_t frame_parts = 2, envelope_parts = 3;

// Both sides count a frame as this much of the window: about the memory that it takes.
std::size_t weight_of(const frame& one) {
  std::size_t weight = 96 + one.head.size() * sizeof(capnp::word);
  for (const auto& carried : one.envelopes) weight += carried->footprint();
  return weight;
}

std::span<const std::byte> take_front(std::span<const std::byte>& octets, std::size_t size_max) {
  const auto front = octets.first(std::min(size_max, octets.size()));
  octets = octets.subspan(front.size());
  return front;
}

// Says whether the target is full. Then `filled` is ready for the next one.
bool fill_from(std::span<const std::byte>& octets, void* target, std::size_t size, std::size_t& filled) {
  const auto front = take_front(octets, size - filled);
  if (!front.empty()) std::memcpy(static_cast<std::byte*>(target) + filled, front.data(), front.size());
  filled += front.size();
  if (filled < size) return false;
  filled = 0;
  return true;
}

}  // namespace

bool frame_writer::is_at_end(const addressed_frame& of) const noexcept {
  return part_ == frame_parts + envelope_parts * of.content.envelopes.size();
}

std::span<const std::byte> frame_writer::part(const addressed_frame& from) {
  const auto sizes = [this](std::size_t first, std::size_t second) {
    sizes_[0] = static_cast<std::uint32_t>(first);
    sizes_[1] = static_cast<std::uint32_t>(second);
    return std::as_bytes(std::span{sizes_});
  };
  const auto& [head, envelopes] = from.content;
  if (part_ == 0) return sizes(head.size(), envelopes.size() << 8U | from.channel);
  if (part_ == 1) return std::as_bytes(std::span{head.begin(), head.size()});
  const auto& one = *envelopes[(part_ - frame_parts) / envelope_parts];
  const bool is_large = one.body().size() > inner_body_size_max;
  switch ((part_ - frame_parts) % envelope_parts) {
    case 0:
      if (!is_large) return sizes(one.bytes().size(), 0);
      bodiless_ = envelope_builder{one, 0}.finish();
      return sizes(bodiless_->bytes().size(), one.body().size());
    case 1: return is_large ? bodiless_->bytes() : one.bytes();
    default: return is_large ? one.body() : std::span<const std::byte>{};
  }
}

std::span<const std::byte> frame_writer::next(const addressed_frame& from, std::size_t size_max) {
  auto rest = part(from).subspan(offset_);
  const auto front = take_front(rest, size_max);
  offset_ += front.size();
  if (!rest.empty()) return front;
  offset_ = 0;
  ++part_;
  // Only a head or a body can be empty. It is passed at once, so that a frame ends with its last octet.
  if (part_ % envelope_parts == 1 && part(from).empty()) ++part_;
  return front;
}

result<bool> frame_reader::read(std::span<const std::byte>& octets) {
  for (;;) {
    auto is_complete = read_part(octets);
    if (!is_complete || !*is_complete || next_ == expecting::frame_sizes) return is_complete;
  }
}

bool frame_reader::expect_next_envelope() {
  next_ =
      made_.content.envelopes.size() < envelope_count_ ? expecting::envelope_sizes : expecting::frame_sizes;
  return true;
}

result<bool> frame_reader::read_part(std::span<const std::byte>& octets) {
  auto& [head, envelopes] = made_.content;
  switch (next_) {
    case expecting::frame_sizes:
      if (!fill_from(octets, &sizes_, sizeof sizes_, filled_)) return false;
      if (sizes_[0] > head_size_max / sizeof(capnp::word)) return corrupted("a frame is too large");
      head = kj::heapArray<capnp::word>(sizes_[0].value());
      made_.channel = static_cast<std::uint8_t>(sizes_[1].value());
      envelope_count_ = sizes_[1].value() >> 8U;
      envelopes.reserve(std::min<std::size_t>(envelope_count_, 4096));
      next_ = expecting::head;
      return true;
    case expecting::head:
      return fill_from(octets, head.begin(), head.size() * sizeof(capnp::word), filled_) &&
             expect_next_envelope();
    case expecting::envelope_sizes:
      if (!fill_from(octets, &sizes_, sizeof sizes_, filled_)) return false;
      if (sizes_[0] > envelope_size_max || sizes_[1] > envelope::body_size_max)
        return corrupted("an envelope is too large");
      next_ = expecting::envelope;
      return true;
    case expecting::envelope: return read_envelope(octets);
    case expecting::body: break;
  }
  large_.append_body(take_front(octets, large_.body_missing()));
  if (large_.body_missing() != 0) return false;
  envelopes.push_back(large_.finish());
  return expect_next_envelope();
}

result<bool> frame_reader::read_envelope(std::span<const std::byte>& octets) {
  const std::size_t size = sizes_[0], body_size = sizes_[1];
  auto whole = take_front(octets, size - gathered_.size());
  if (whole.size() < size) {
    gathered_.reserve(size);
    gathered_.insert(gathered_.end(), whole.begin(), whole.end());
    if (gathered_.size() < size) return false;
    whole = gathered_;
  }
  auto one = envelope::read(whole);
  gathered_.clear();
  if (gathered_.capacity() > 2 * inner_body_size_max) gathered_.shrink_to_fit();
  if (!one) return one.error();
  if ((*one)->properties().size() > envelope::properties_size_max)
    return corrupted("the properties of an envelope are too large");
  if (body_size == 0) {
    made_.content.envelopes.push_back(std::move(*one));
    return expect_next_envelope();
  }
  large_ = envelope_builder{**one, body_size};
  next_ = expecting::body;
  return true;
}

void lane::push(addressed_frame what) {
  expects(what.content.envelopes.size() <= envelope_count_max, "a frame can count its envelopes");
  const auto weight = weight_of(what.content);
  kept_.push_back({std::move(what), weight});
  size_kept_ += weight;
  if (size_kept_ >= window_size) is_full_ = true;
}

void lane::connect() {
  is_flowing_ = false;
  is_piece_due_ = true;
  written_ = header_filled_ = piece_missing_ = 0;
  writer_ = {};
  clock_offset_.reset();
}

void lane::discard_partial_frame() {
  reader_ = frame_reader{};
  octets_received_ = 0;
}

std::size_t lane::write(std::span<std::byte> space, std::chrono::microseconds now) {
  expects(space.size() >= piece_size_min, "a piece has room for more than its header");
  std::size_t size = sizeof(piece_header);
  while (is_flowing_ && !is_all_written() && size < space.size()) {
    const auto& from = kept_[written_].what;
    const auto octets = writer_.next(from, space.size() - size);
    std::memcpy(space.data() + size, octets.data(), octets.size());
    size += octets.size();
    if (writer_.is_at_end(from)) {
      writer_ = {};
      ++written_;
    }
  }
  const auto time = static_cast<std::uint32_t>(now.count());
  const piece_header header{frames_received_, octets_received_,
                            static_cast<std::uint32_t>(size - sizeof(piece_header)), time,
                            clock_offset_ ? time + *clock_offset_ : 0};
  std::memcpy(space.data(), &header, sizeof header);
  is_piece_due_ = false;
  weight_untold_ = 0;
  return size;
}

result<void> lane::on_header(std::chrono::microseconds now) {
  const std::uint64_t count = header_.frames_received - acknowledged_;
  if (count > (is_flowing_ ? written_ : kept_.size()))
    return corrupted("it acknowledges other frames than were sent");
  for (std::uint64_t i = 0; i < count; ++i) {
    size_kept_ -= kept_.front().weight;
    kept_.pop_front();
  }
  acknowledged_ += count;
  if (size_kept_ <= window_size / 2) is_full_ = false;
  if (std::exchange(is_flowing_, true)) {
    written_ -= count;
  } else {
    for (std::uint64_t known = header_.octets_received; known != 0;) {
      if (!kept_.empty()) known -= writer_.next(kept_.front().what, known).size();
      if (kept_.empty() || writer_.is_at_end(kept_.front().what))
        return corrupted("it acknowledges more of a frame than was sent");
    }
  }
  const auto time = static_cast<std::uint32_t>(now.count());
  clock_offset_ = header_.time - time;
  if (header_.echo != 0U)
    round_trip_ = std::chrono::microseconds{std::max(0, static_cast<std::int32_t>(time - header_.echo))};
  piece_missing_ = header_.size;
  return {};
}

result<void> lane::read(std::span<const std::byte> octets, std::chrono::microseconds now,
                        std::vector<addressed_frame>& arrived) {
  while (!octets.empty()) {
    if (piece_missing_ == 0) {
      if (!fill_from(octets, &header_, sizeof header_, header_filled_)) break;
      if (auto taken = on_header(now); !taken) return taken;
    }
    auto piece = take_front(octets, piece_missing_);
    piece_missing_ -= piece.size();
    while (!piece.empty()) {
      octets_received_ += piece.size();
      const auto is_complete = reader_.read(piece);
      if (!is_complete) return is_complete.error();
      if (!*is_complete) break;
      arrived.push_back(reader_.take());
      ++frames_received_;
      octets_received_ = 0;
      weight_untold_ += weight_of(arrived.back().content);
    }
  }
  // Below this, the acknowledgement waits for a frame or a heartbeat to ride on.
  if (weight_untold_ >= window_size / 8) is_piece_due_ = true;
  return {};
}

}  // namespace posthorn::cluster::linking
