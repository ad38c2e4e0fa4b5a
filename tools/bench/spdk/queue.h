/* One NVMe/TCP I/O queue of SPDK's initiator, which sleeps while it waits for the target.
 *
 * SPDK normally polls without pause. On a small machine that would take a processor from the target
 * under test, so this queue waits in poll() on SPDK's socket. It knows nothing of fio.
 *
 * A queue belongs to one thread. Queues of one process that name the same subsystem share one
 * controller, which has the digest settings of the first. Errors go to standard error. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct queue;

struct queue_options {
  char* address; /* HOST:PORT, with a numeric host; IPv6 in brackets */
  char* nqn;
  unsigned int discover; /* connect to the address that the discovery log gives for the NQN */
  unsigned int header_digest;
  unsigned int data_digest;
  unsigned int show_namespace; /* print UUID and size on connecting and after each event */
};

enum queue_operation { kRead, kWrite, kWriteZeroes, kDeallocate, kFlush };

/* Called from queue_poll with 0 or an errno value. */
typedef void queue_completion(void* cookie, int error);

/* The caller keeps a command alive until it has completed. */
struct queue_command {
  enum queue_operation operation;
  void* buffer;
  uint64_t offset_bytes;
  uint64_t size_bytes;
  queue_completion* completion;
  void* cookie;
};

/* Connects, for up to `depth` commands of up to `size_bytes_max`. Blocks. NULL on failure. */
struct queue* queue_open(const struct queue_options* options, unsigned int depth,
                         uint64_t size_bytes_max);

/* Fails the commands in flight, and shuts the controller down after its last queue. Blocks. */
void queue_close(struct queue* queue);

uint64_t queue_namespace_bytes(const struct queue* queue);

/* Returns 0 or an errno value; EINVAL for a range that is not whole blocks. Never blocks. The
 * command is sent by the next queue_poll at the latest. */
int queue_submit(struct queue* queue, struct queue_command* command);

/* Sends what is submitted, and runs completions. With `wait`, it first sleeps for up to 50 ms
 * until the socket is ready. It also sends Keep Alive, so call it every few seconds. Returns false
 * if a connection is lost. */
bool queue_poll(struct queue* queue, bool wait);
