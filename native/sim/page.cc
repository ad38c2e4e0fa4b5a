#include "native/sim/page.h"

#include <algorithm>

namespace curve::sim {

void Page::read(size_t offset, std::span<std::byte> into) const {
  if (into.size() < kPageBytes) {
    PageBytes whole;
    read(0, whole);
    std::copy_n(whole.begin() + offset, into.size(), into.begin());
    return;
  }
  std::copy_n(plain_.get(), plain_bytes_, into.data());
  for (size_t at = plain_bytes_; at < kPageBytes; at += kPartBytes)
    parts_[at / kPartBytes].fill(&into[at]);
}

void Page::write(size_t offset, std::span<const std::byte> from) {
  if (from.size() < kPageBytes) {
    std::copy(from.begin(), from.end(), unpack() + offset);
    return;
  }
  for (plain_bytes_ = kPageBytes; plain_bytes_ > 0; plain_bytes_ -= kPartBytes) {
    const size_t at = plain_bytes_ - kPartBytes;
    const Progression part = parts_[at / kPartBytes] = Progression::guess(&from[at]);
    if (!part.matches(&from[at])) break;
  }
  plain_ = plain_bytes_ == 0 ? nullptr : std::make_shared_for_overwrite<std::byte[]>(plain_bytes_);
  std::copy_n(from.data(), plain_bytes_, plain_.get());
}

std::byte* Page::unpack() {
  if (plain_bytes_ < kPageBytes || plain_.use_count() > 1) {
    auto whole = std::make_shared_for_overwrite<std::byte[]>(kPageBytes);
    read(0, {whole.get(), kPageBytes});
    plain_ = std::move(whole);
    plain_bytes_ = kPageBytes;
  }
  return plain_.get();
}

}  // namespace curve::sim
