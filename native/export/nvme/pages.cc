// See pages.h.
#include "native/export/nvme/pages.h"

#include <bit>

namespace curve::exports::nvme {
namespace {

enum IdentifyType : uint8_t {
  kOfNamespace = 0,
  kOfController = 1,
  kActiveNamespaces = 2,
  kNamespaceDescriptors = 3,
  kOfCommandSetNamespace = 5,
  kOfCommandSetController = 6,
};

constexpr size_t kDiscoveryEntryBytes = 1024;  // and of the log's header

void identify_io_controller(const SubsystemConfig& config, std::span<std::byte> page) {
  store<uint8_t>(page, 72, 6);       // RAB
  store<uint8_t>(page, 258, 3);      // ACL
  store<uint8_t>(page, 260, 0x03);   // FRMW: one read-only slot
  store<uint8_t>(page, 512, 0x66);   // SQES
  store<uint8_t>(page, 513, 0x44);   // CQES
  store<uint32_t>(page, 516, 1);     // NN
  store<uint16_t>(page, 520, 0x0c);  // ONCS: Dataset Management, Write Zeroes
  store<uint8_t>(page, 525, 0x06);   // VWC: no volatile cache; Flush takes any namespace id
  store<uint32_t>(page, 540, 1);     // MNAN
  store<uint32_t>(page, 1792, (sizeof(SubmissionEntry) + kCapsuleDataBytesMax) / 16);  // IOCCSZ
  store<uint32_t>(page, 1796, sizeof(CompletionEntry) / 16);                           // IORCSZ
  store<uint8_t>(page, 1803, 1);                                                       // MSDBD
  // Two single exports do not fence each other, so a host must not take them for two paths.
  if (!config.is_multipath()) return;
  // ANACAP does not say that the group is fixed: nvme-cli 2.3 would then misread the ANA log.
  store<uint8_t>(page, 76, 0x0b);         // CMIC: several ports, several controllers, ANA
  store<uint8_t>(page, 342, 10);          // ANATT
  store<uint8_t>(page, 343, 0x05);        // ANACAP: optimized, inaccessible
  store<uint32_t>(page, 344, kAnaGroup);  // ANAGRPMAX
  store<uint32_t>(page, 348, 1);          // NANAGRPID
}

void identify_controller(const View& view, std::span<std::byte> page) {
  const SubsystemConfig& config = view.config;
  const bool is_discovery = config.nqn == kDiscoveryNqn;
  std::string serial = StoreId{config.uuid}.text();
  std::erase(serial, '-');
  store_text(page.subspan(4, 20), serial, ' ');                          // SN
  store_text(page.subspan(24, 40), "Curve", ' ');                        // MN
  store_text(page.subspan(64, 8), config.firmware, ' ');                 // FR
  store<uint8_t>(page, 77, std::countr_zero(kTransferBytesMax / 4096));  // MDTS
  store<uint16_t>(page, 78, view.controller_id);                         // CNTLID
  store<uint32_t>(page, 80, kVersion);                                   // VER
  store<uint32_t>(page, 92, supported_events(config));                   // OAES
  store<uint32_t>(page, 96, 0x41);  // CTRATT: 128-bit host ids; any command keeps alive
  store<uint8_t>(page, 111, is_discovery ? 2 : 1);        // CNTRLTYPE
  store<uint8_t>(page, 259, kEventRequestsMax - 1);       // AERL
  store<uint8_t>(page, 261, is_discovery ? 0x04 : 0x07);  // LPA: offsets; effects, health
  store<uint16_t>(page, 320, 1);                          // KAS
  store<uint16_t>(page, 514, kQueueEntriesMax);           // MAXCMD
  store<uint32_t>(page, 536, 0x30'0001);  // SGLS: data in the capsule, or by the transport
  store_text(page.subspan(768, 256), config.nqn, 0);  // SUBNQN
  if (!is_discovery) identify_io_controller(config, page);
}

void identify_namespace(const View& view, std::span<std::byte> page) {
  const uint32_t block_bytes = view.config.sector_bytes;
  const uint64_t blocks = view.space.size_bytes() / block_bytes;
  const auto last_of = [&](uint32_t bytes) {
    return static_cast<uint16_t>(bytes / block_bytes - 1);
  };
  const bool is_multipath = view.config.is_multipath();
  store<uint64_t>(page, 0, blocks);                                // NSZE
  store<uint64_t>(page, 8, blocks);                                // NCAP
  store<uint64_t>(page, 16, view.space.is_active() ? blocks : 0);  // NUSE
  store<uint8_t>(page, 24, 0x10);          // NSFEAT: the preferred sizes are given
  store<uint8_t>(page, 30, is_multipath);  // NMIC
  store<uint8_t>(page, 33, 0x09);  // DLFEAT: free blocks read as zeros; Write Zeroes can free
  store(page, 64, last_of(kSectorBytes));                    // NPWG
  store(page, 66, last_of(kSectorBytes));                    // NPWA
  store(page, 68, last_of(kBlockBytes));                     // NPDG
  store(page, 70, last_of(kBlockBytes));                     // NPDA
  store(page, 72, last_of(kBlockBytes));                     // NOWS
  store<uint32_t>(page, 92, is_multipath ? kAnaGroup : 0);   // ANAGRPID
  store<uint8_t>(page, 99, view.read_only);                  // NSATTR
  store(page, 104, view.config.uuid);                        // NGUID
  store<uint8_t>(page, 130, std::countr_zero(block_bytes));  // LBADS of the only format
}

void describe_namespace(const View& view, std::span<std::byte> page) {
  constexpr uint8_t kNguid = 2, kUuid = 3, kCommandSet = 4;
  for (const uint8_t type : {kUuid, kNguid}) {
    store(page, 0, type);
    store<uint8_t>(page, 1, sizeof(view.config.uuid));
    store(page, 4, view.config.uuid);
    page = page.subspan(4 + sizeof(view.config.uuid));
  }
  store(page, 0, kCommandSet);  // its value is 0, for NVM
  store<uint8_t>(page, 1, 1);
}

Page supported_logs(const View& view) {
  Page page(1024);
  for (const size_t id :
       {kSupportedLogs, kErrorLog, kHealthLog, kFirmwareLog, kChangedNamespacesLog, kEffectsLog})
    store<uint32_t>(page, 4 * id, 1);
  store<uint32_t>(page, 4 * kAnaLog, view.config.is_multipath());
  return page;
}

Page health_log(const IoCounts& counts) {
  const auto data_units = [](uint64_t bytes) { return (bytes + 511'999) / 512'000; };
  Page page(512);
  store<uint8_t>(page, 3, 100);  // available spare, in percent
  store<uint64_t>(page, 32, data_units(counts.read_bytes));
  store<uint64_t>(page, 48, data_units(counts.written_bytes));
  store<uint64_t>(page, 64, counts.reads);
  store<uint64_t>(page, 80, counts.writes);
  return page;
}

Page firmware_log(const View& view) {
  Page page(512);
  store<uint8_t>(page, 0, 1);  // the active slot
  store_text(std::span(page).subspan(8, 8), view.config.firmware, ' ');
  return page;
}

Page changed_namespaces_log(const View& view) {
  Page page(4096);
  if (view.has_namespace_changed) store(page, 0, kNamespaceId);
  return page;
}

Page effects_log() {
  constexpr uint32_t kSupported = 1, kChangesData = 2;
  Page page(4096);
  for (const size_t opcode :
       {kGetLogPage, kIdentify, kAbort, kSetFeatures, kGetFeatures, kEventRequest, kKeepAlive})
    store(page, 4 * opcode, kSupported);
  for (const size_t opcode : {kRead, kFlush}) store(page, 1024 + 4 * opcode, kSupported);
  for (const size_t opcode : {kWrite, kWriteZeroes, kDatasetManagement})
    store(page, 1024 + 4 * opcode, kSupported | kChangesData);
  return page;
}

Page ana_log(const Namespace& space, bool groups_only) {
  constexpr uint8_t kOptimized = 1, kInaccessible = 3;
  Page page(52);
  store<uint64_t>(page, 0, space.state_changes());
  store<uint16_t>(page, 8, 1);  // the number of groups
  store(page, 16, kAnaGroup);
  store<uint64_t>(page, 24, space.state_changes() + 1);  // 0 would mean "not counted"
  store(page, 32, space.is_active() ? kOptimized : kInaccessible);
  if (groups_only) return page;
  store<uint32_t>(page, 20, 1);  // the number of namespaces
  store(page, 48, kNamespaceId);
  return page;
}

void describe_path(const std::string& nqn, const Path& path, std::span<std::byte> entry) {
  const std::string_view address = path.address;
  const size_t colon = address.rfind(':');
  std::string_view host = address.substr(0, colon);
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  // A socket on [::] gives an IPv4 address in this form.
  if (host.starts_with("::ffff:") && host.find('.') != host.npos) host.remove_prefix(7);
  store<uint8_t>(entry, 0, 3);                                        // TRTYPE: TCP
  store<uint8_t>(entry, 1, host.find(':') == host.npos ? 1 : 2);      // ADRFAM
  store<uint8_t>(entry, 2, 2);                                        // SUBTYPE: NVM
  store<uint16_t>(entry, 4, path.slot + 1);                           // PORTID
  store(entry, 6, kAnyController);                                    // CNTLID
  store(entry, 8, kQueueEntriesMax);                                  // ASQSZ
  store_text(entry.subspan(32, 32), address.substr(colon + 1), ' ');  // TRSVCID
  store_text(entry.subspan(256, 256), nqn, 0);                        // SUBNQN
  store_text(entry.subspan(512, 256), host, ' ');                     // TRADDR
}

}  // namespace

uint32_t supported_events(const SubsystemConfig& config) {
  if (config.nqn == kDiscoveryNqn) return kDiscoveryChanged;
  return config.is_multipath() ? kNamespaceChanged | kAnaChanged : kNamespaceChanged;
}

Status identify(const View& view, const SubmissionEntry& entry, std::span<std::byte> page) {
  const auto type = static_cast<uint8_t>(entry.dword10);
  const uint32_t id = entry.namespace_id;
  if (view.config.nqn == kDiscoveryNqn && type != kOfController) return Status::kInvalidField;
  switch (type) {
    case kOfController:
      identify_controller(view, page);
      return Status::kSuccess;
    case kOfNamespace:
      if (id != kNamespaceId) return Status::kInvalidNamespace;
      identify_namespace(view, page);
      return Status::kSuccess;
    case kActiveNamespaces:  // those above `id`
      if (id < kNamespaceId) store(page, 0, kNamespaceId);
      return id < kAllNamespaces - 1 ? Status::kSuccess : Status::kInvalidNamespace;
    case kNamespaceDescriptors:
      if (id != kNamespaceId) return Status::kInvalidNamespace;
      describe_namespace(view, page);
      return Status::kSuccess;
    case kOfCommandSetNamespace:
    case kOfCommandSetController:  // for the NVM command set, zeros mean "no further limits"
      return entry.dword11 >> 24 == 0 ? Status::kSuccess : Status::kInvalidField;
    default:
      return Status::kInvalidField;
  }
}

Page log_page(const View& view, const SubmissionEntry& entry) {
  switch (entry.dword10 & 0xff) {
    case kSupportedLogs:
      return supported_logs(view);
    case kErrorLog:  // one unused entry, because no error has more to say than its status
      return Page(64);
    case kHealthLog:
      return health_log(view.space.counts());
    case kFirmwareLog:
      return firmware_log(view);
    case kChangedNamespacesLog:
      return changed_namespaces_log(view);
    case kEffectsLog:
      return effects_log();
    case kAnaLog:
      return view.config.is_multipath() ? ana_log(view.space, entry.dword10 >> 8 & 1) : Page();
    default:
      return {};
  }
}

Page discovery_log(const Discovered& found, const std::string& own_address, uint64_t end_bytes) {
  const std::vector<Path> own = {{own_address, 0}};
  Page page(kDiscoveryEntryBytes);
  uint64_t count = 0;
  for (const SubsystemConfig* config : found.subsystems) {
    for (const Path& path : config->is_multipath() ? config->paths : own) {
      ++count;
      if (page.size() >= end_bytes) continue;
      page.resize(page.size() + kDiscoveryEntryBytes);
      describe_path(config->nqn, path, std::span(page).last(kDiscoveryEntryBytes));
    }
  }
  store(page, 0, found.generation);
  store(page, 8, count);
  return page;
}

}  // namespace curve::exports::nvme
