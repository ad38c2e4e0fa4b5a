# Builds fio-spdk.so. tools/fetch-spdk runs this in build/spdk, where src/ is SPDK's source, and
# sets ROOT to the checkout. SPDK's own build needs DPDK, so this names the initiator's files.

spdk := lib/nvme/nvme lib/log/log lib/log/log_flags lib/sock/sock module/sock/posix/posix \
  $(addprefix lib/nvme/nvme_,ctrlr ctrlr_cmd fabric io_msg ns ns_cmd poll_group qpair quirks) \
  $(addprefix lib/nvme/nvme_,tcp transport) \
  $(addprefix lib/util/,bit_array crc16 crc32 crc32c dif iov math pipe strerror_tls string)
here := $(ROOT)/tools/bench/spdk
fio := $(ROOT)/build/fio/src

# SPDK's assertions stay on. The linker drops its unused functions, and with them their references.
flags := -O2 -fPIC -fno-strict-aliasing -fvisibility=hidden -ffunction-sections -D_GNU_SOURCE
includes := -isystem src/include

fio-spdk.so: $(spdk:%=src/%.o) engine.o environment.o queue.o
	$(CC) -shared -Wl,--gc-sections,-z,now,--wrap=connect,--wrap=spdk_sock_connect_ext -o $@ $^

src/%.o: src/%.c src/include/spdk/config.h $(here)/Makefile
	$(CC) $(flags) $(includes) -w -c -o $@ $<

%.o: $(here)/%.c $(here)/queue.h src/include/spdk/config.h $(here)/Makefile
	$(CC) $(flags) $(includes) -I$(ROOT) -Wall -Werror -c -o $@ $<

engine.o: includes := -isystem $(fio) -include $(fio)/config-host.h -DFIO_INTERNAL -DBITS_PER_LONG=64
engine.o: $(fio)/config-host.h

# Every optional feature is off.
src/include/spdk/config.h:
	touch $@
