#include "native/export/vhost/disk.h"

#include <linux/virtio_blk.h>

#include <algorithm>
#include <bit>

#include "native/base/mutant.h"

namespace curve::exports::vhost {
namespace {

using client::IoType;

constexpr uint32_t kVirtioSectorBytes = 512;  // whatever the logical block size is
constexpr uint32_t kSegmentsMax = 126;        // with header and status, QEMU's default ring size
constexpr uint32_t kClearedSectorsMax = (1U << 30) / kVirtioSectorBytes;

bool changes_volume(uint32_t type) {
  return type == VIRTIO_BLK_T_OUT || type == VIRTIO_BLK_T_DISCARD ||
         type == VIRTIO_BLK_T_WRITE_ZEROES;
}

bool holds_back_successors(uint32_t type) {
  return changes_volume(type) && !CURVE_MUTANT("r13_vhost_overtakes_orphans");
}

}  // namespace

Disk::Disk(client::BlockDevice& volume, DiskOptions options, Stats& stats)
    : volume_(volume), options_(std::move(options)), stats_(stats) {}

Disk::~Disk() {
  orphan_all();
  while (Request* request = orphans_.pop_front()) request->disk = nullptr;
  while (Request* request = free_.pop_front()) delete request;
}

// Without VIRTIO_BLK_F_FLUSH, the guest knows that there is no write cache.
uint64_t Disk::features() const {
  const uint64_t always = bit(VIRTIO_BLK_F_SEG_MAX) | bit(VIRTIO_BLK_F_BLK_SIZE) |
                          bit(VIRTIO_BLK_F_TOPOLOGY) | bit(VIRTIO_BLK_F_MQ);
  if (read_only()) return always | bit(VIRTIO_BLK_F_RO);
  return always | bit(VIRTIO_BLK_F_DISCARD) | bit(VIRTIO_BLK_F_WRITE_ZEROES);
}

std::array<std::byte, kConfigBytesMax> Disk::config() const {
  virtio_blk_config config{};
  config.capacity = size_bytes() / kVirtioSectorBytes;
  config.seg_max = kSegmentsMax;
  config.blk_size = options_.sector_bytes;
  config.min_io_size = kSectorBytes / options_.sector_bytes;
  config.opt_io_size = kBlockBytes / options_.sector_bytes;
  config.physical_block_exp = std::countr_zero(kSectorBytes / options_.sector_bytes);
  config.num_queues = kQueuesMax;
  config.max_discard_sectors = config.max_write_zeroes_sectors = kClearedSectorsMax;
  config.max_discard_seg = config.max_write_zeroes_seg = 1;
  config.discard_sector_alignment = kSectorBytes / kVirtioSectorBytes;
  config.write_zeroes_may_unmap = 1;
  std::array<std::byte, kConfigBytesMax> bytes{};
  std::memcpy(bytes.data(), &config, sizeof config);
  return bytes;
}

Fault Disk::prepare(const GuestMemory& memory, std::span<const std::byte> table, uint16_t head) {
  if (free_.empty()) free_.push_back(new Request);
  Request* request = free_.front();
  request->used = {head, 1};
  Chain& chain = request->chain;
  if (Fault fault = chain.parse(memory, table, head)) return fault;
  if (chain.readable.bytes() < sizeof(virtio_blk_outhdr) || chain.writable.bytes() == 0)
    return "a request has no header or no status byte";
  return nullptr;
}

void Disk::start(Requester& requester) {
  Request* request = free_.pop_front();
  running_.push_back(request);
  ++stats_.inflight;
  virtio_blk_outhdr header{};
  request->chain.readable.read_front(&header, sizeof header);
  request->status = request->chain.writable.take_last_byte();
  request->disk = this;
  request->requester = &requester;
  request->type = header.type;
  request->io = {};
  request->zeroing = {};
  if (changes_volume(header.type) && read_only()) return finish(request, VIRTIO_BLK_S_IOERR);
  switch (header.type) {
    case VIRTIO_BLK_T_IN:
    case VIRTIO_BLK_T_OUT:
      return transfer(request, header.sector);
    case VIRTIO_BLK_T_DISCARD:
    case VIRTIO_BLK_T_WRITE_ZEROES:
      return clear_range(request);
    case VIRTIO_BLK_T_FLUSH:
      return submit(request, IoType::kFlush, 0, 0);
    case VIRTIO_BLK_T_GET_ID:
      return identify(request);
    default:
      return finish(request, VIRTIO_BLK_S_UNSUPP);
  }
}

bool Disk::contains(uint64_t sector, uint64_t bytes) const {
  const uint64_t size = size_bytes();
  return sector <= size / kVirtioSectorBytes && bytes <= size - sector * kVirtioSectorBytes;
}

// The volume copies the data of `iov` before it computes checksums, so a guest that changes a
// buffer in flight cannot cause a checksum error.
void Disk::transfer(Request* request, uint64_t sector) {
  const bool is_read = request->type == VIRTIO_BLK_T_IN;
  const Buffers& data = is_read ? request->chain.writable : request->chain.readable;
  const Buffers& other = is_read ? request->chain.readable : request->chain.writable;
  if (other.bytes() != 0 || !contains(sector, data.bytes()))
    return finish(request, VIRTIO_BLK_S_IOERR);
  request->io.iov = data.parts();
  reads_started_ += is_read;
  submit(request, is_read ? IoType::kRead : IoType::kWrite, sector * kVirtioSectorBytes,
         data.bytes());
}

void Disk::clear_range(Request* request) {
  virtio_blk_discard_write_zeroes range{};
  if (request->chain.readable.bytes() != sizeof range) return finish(request, VIRTIO_BLK_S_UNSUPP);
  request->chain.readable.read_front(&range, sizeof range);
  const bool is_discard = request->type == VIRTIO_BLK_T_DISCARD;
  const bool may_unmap = !is_discard && range.flags == VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP;
  if (range.flags != 0 && !may_unmap) return finish(request, VIRTIO_BLK_S_UNSUPP);
  const uint64_t bytes = uint64_t{range.num_sectors} * kVirtioSectorBytes;
  if (!contains(range.sector, bytes)) return finish(request, VIRTIO_BLK_S_IOERR);
  const uint64_t offset_bytes = range.sector * kVirtioSectorBytes;
  if (is_discard) return submit(request, IoType::kDiscard, offset_bytes, bytes);
  if (may_unmap) return submit(request, IoType::kWriteZeroes, offset_bytes, bytes);
  request->status_bits.resize(std::min(Zeroing::kStatusBytes, bytes / kSectorBytes / 8 + 2));
  request->io.status_bits = request->status_bits.data();
  request->zeroing = {offset_bytes, bytes};
  proceed(request);
}

void Disk::identify(Request* request) {
  std::array<char, VIRTIO_BLK_ID_BYTES> serial{};
  options_.serial.copy(serial.data(), serial.size());
  const size_t bytes = std::min(serial.size(), request->chain.writable.bytes());
  request->chain.writable.write_front(std::as_bytes(std::span(serial).first(bytes)));
  request->used.written_bytes += bytes;
  finish(request, VIRTIO_BLK_S_OK);
}

void Disk::submit(Request* request, IoType type, uint64_t offset_bytes, uint64_t bytes) {
  request->io.type = type;
  request->io.offset_bytes = offset_bytes;
  request->io.bytes = bytes;
  request->io.owner = request;
  request->io.done = [](client::IoRequest* io) {
    auto* mine = static_cast<Request*>(io->owner);
    if (mine->disk) return mine->disk->completed(mine);
    delete mine;
  };
  volume_.submit(&request->io);
}

void Disk::completed(Request* request) {
  if (!request->requester) {
    orphaned_changes_ -= holds_back_successors(request->type);
    return release(request);
  }
  if (request->io.code != Code::kOk) return finish(request, VIRTIO_BLK_S_IOERR);
  proceed(request);
}

// Only zeroing has more than one step.
void Disk::proceed(Request* request) {
  if (const auto step = request->zeroing.next(request->io.status_bits)) {
    request->io.no_unmap = step->type == IoType::kWriteZeroes;
    return submit(request, step->type, step->offset_bytes, step->bytes);
  }
  if (request->type == VIRTIO_BLK_T_IN) request->used.written_bytes += request->io.bytes;
  count_success(*request);
  finish(request, VIRTIO_BLK_S_OK);
}

void Disk::count_success(const Request& request) {
  switch (request.type) {
    case VIRTIO_BLK_T_IN:
      ++stats_.reads;
      stats_.bytes_read += request.io.bytes;
      break;
    case VIRTIO_BLK_T_OUT:
      ++stats_.writes;
      stats_.bytes_written += request.io.bytes;
      break;
    case VIRTIO_BLK_T_DISCARD:
      ++stats_.discards;
      break;
    case VIRTIO_BLK_T_WRITE_ZEROES:
      ++stats_.zeroes;
      break;
    default:
      ++stats_.flushes;
  }
}

void Disk::finish(Request* request, uint8_t status) {
  if (status != VIRTIO_BLK_S_OK) ++stats_.errors;
  *request->status = std::byte{status};
  request->requester->answer(request->chain, request->used);
  release(request);
}

void Disk::release(Request* request) {
  request->unlink();
  free_.push_front(request);
  --stats_.inflight;
  if (request_ended) request_ended();
}

void Disk::orphan_all() {
  while (Request* request = running_.pop_front()) {
    if (CURVE_MUTANT("r22_stop_fails_requests"))
      request->requester->answer(request->chain, request->used);
    orphans_.push_back(request);
    request->requester = nullptr;
    orphaned_changes_ += holds_back_successors(request->type);
    if (!CURVE_MUTANT("r22_orphan_keeps_guest_memory")) volume_.disown(&request->io);
  }
}

}  // namespace curve::exports::vhost
