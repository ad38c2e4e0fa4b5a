#include "native/sim/page.h"

#include <algorithm>

namespace curve::sim {

void Page::fill_packed(std::byte* page, size_t from_offset) const {
  for (size_t at = from_offset; at < kPageBytes; at += kPartBytes)
    parts_[at / kPartBytes].fill(page + at);
}

void Page::read(size_t offset, std::span<std::byte> into) const {
  if (into.size() < kPageBytes) {
    PageBytes whole;
    read(0, whole);
    std::copy_n(whole.begin() + offset, into.size(), into.begin());
    return;
  }
  std::copy(plain_.begin(), plain_.end(), into.begin());
  fill_packed(into.data(), plain_.size());
}

void Page::write(size_t offset, std::span<const std::byte> from) {
  if (from.size() < kPageBytes) {
    std::copy(from.begin(), from.end(), unpack() + offset);
    return;
  }
  size_t plain_bytes = 0;
  for (size_t at = 0; at < kPageBytes; at += kPartBytes) {
    const Progression part = parts_[at / kPartBytes] = Progression::guess(&from[at]);
    if (!part.matches(&from[at])) plain_bytes = at + kPartBytes;
  }
  plain_.assign(from.data(), from.data() + plain_bytes);
}

std::byte* Page::unpack() {
  const size_t plain_bytes = plain_.size();
  plain_.resize(kPageBytes);
  fill_packed(plain_.data(), plain_bytes);
  return plain_.data();
}

}  // namespace curve::sim
