// The baseline for the cost of an attached device: a FUSE file that one thread forwards to an NBD server. It pipelines requests, but it
// keeps no log, never flushes on its own, and exits on any error. The script "attached" compiles and runs it.
//
//   forwarder MOUNTFILE UNIX-SOCKET EXPORT
#define _GNU_SOURCE
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

enum { MAX_IO = 1 << 20, DEPTH = 128, SLOTS = 1024, BUFFER = 8 << 20, PARALLEL_DIRECT_WRITES = 1 << 6 };
enum { NBD_READ = 0, NBD_WRITE = 1, NBD_FLUSH = 3 };
struct __attribute__((packed)) nbd_request { uint32_t magic; uint16_t flags, type; uint64_t cookie, offset; uint32_t length; };
struct __attribute__((packed)) nbd_reply { uint32_t magic, error; uint64_t cookie; };

static int fuse, nbd;
static uint64_t size;
static struct { uint64_t unique; uint32_t type, length; } pending[SLOTS];
static int free_slots[SLOTS], free_count;
static char request[MAX_IO + 8192], out[BUFFER], in[BUFFER];
static size_t out_start, out_end, in_end;

static void check(int ok, const char *what) { if (!ok) { perror(what); exit(1); } }
static void receive(void *to, size_t n) { check(!n || recv(nbd, to, n, MSG_WAITALL) == (ssize_t) n, "recv"); }

static void connect_nbd(const char *path, const char *export) {
  struct sockaddr_un address = {AF_UNIX};
  strncpy(address.sun_path, path, sizeof address.sun_path - 1);
  nbd = socket(AF_UNIX, SOCK_STREAM, 0);
  check(!connect(nbd, (void *) &address, sizeof address), path);
  int buffer = 4 << 20;
  setsockopt(nbd, SOL_SOCKET, SO_SNDBUFFORCE, &buffer, sizeof buffer);
  char data[4096];
  receive(data, 18);
  uint32_t n = strlen(export), go[] = {htobe32(3), 0, 0, htobe32(7), htobe32(n + 6), htobe32(n)};
  memcpy(go + 1, "IHAVEOPT", 8);
  struct iovec parts[] = {{go, sizeof go}, {(void *) export, n}, {"\0", 2}};
  check(writev(nbd, parts, 3) > 0, "NBD_OPT_GO");
  for (uint32_t head[5];;) {
    receive(head, sizeof head);
    uint32_t type = be32toh(head[3]), length = be32toh(head[4]);
    check(type < 1u << 31 && length < sizeof data, "export refused");
    receive(data, length);
    if (type == 1) return;
    if (type == 3 && !data[0] && !data[1]) { memcpy(&size, data + 2, 8); size = be64toh(size); }
  }
}

static void reply(uint64_t unique, int error, const void *data, size_t n) {
  struct fuse_out_header header = {sizeof header + n, -error, unique};
  struct iovec parts[] = {{&header, sizeof header}, {(void *) data, n}};
  check(writev(fuse, parts, 2) > 0 || errno == ENOENT, "reply");
}

static void forward(uint64_t unique, int type, uint64_t offset, uint32_t length, const void *data) {
  int slot = free_slots[--free_count];
  pending[slot].unique = unique, pending[slot].type = type, pending[slot].length = length;
  struct nbd_request r = {htobe32(0x25609513), 0, htobe16(type), slot, htobe64(offset), htobe32(length)};
  memcpy(out + out_end, &r, sizeof r), out_end += sizeof r;
  if (data) memcpy(out + out_end, data, length), out_end += length;
}

static void serve(struct fuse_in_header *h) {
  struct fuse_read_in *io = (void *) (h + 1);
  switch (h->opcode) {
  case FUSE_INIT: {
    struct fuse_init_out init = {.major = 7, .minor = 31, .max_background = DEPTH, .congestion_threshold = DEPTH, .max_write = MAX_IO,
        .flags = FUSE_ASYNC_READ | FUSE_BIG_WRITES | FUSE_ASYNC_DIO | FUSE_MAX_PAGES, .time_gran = 1, .max_pages = MAX_IO / 4096};
    return reply(h->unique, 0, &init, sizeof init);
  }
  case FUSE_GETATTR: {
    struct fuse_attr_out a = {.attr_valid = 3600, .attr = {.ino = 1, .size = size, .blocks = size / 512, .mode = 0100600, .nlink = 1, .blksize = 4096}};
    return reply(h->unique, 0, &a, sizeof a);
  }
  case FUSE_OPEN: return reply(h->unique, 0, &(struct fuse_open_out){.open_flags = FOPEN_DIRECT_IO | PARALLEL_DIRECT_WRITES}, sizeof(struct fuse_open_out));
  case FUSE_RELEASE: return reply(h->unique, 0, NULL, 0);
  case FUSE_FORGET: case FUSE_BATCH_FORGET: return;
  case FUSE_READ: return forward(h->unique, NBD_READ, io->offset, io->size, NULL);
  case FUSE_WRITE: return forward(h->unique, NBD_WRITE, io->offset, io->size, (struct fuse_write_in *) io + 1);
  case FUSE_FSYNC: return forward(h->unique, NBD_FLUSH, 0, 0, NULL);
  default: return reply(h->unique, ENOSYS, NULL, 0);
  }
}

static void complete(void) {
  ssize_t got = recv(nbd, in + in_end, BUFFER - in_end, MSG_DONTWAIT);
  check(got > 0, "the server closed the connection");
  in_end += got;
  size_t at = 0;
  while (in_end - at >= sizeof(struct nbd_reply)) {
    struct nbd_reply *r = (void *) (in + at);
    check(!r->error, "NBD error");
    int slot = r->cookie, type = pending[slot].type;
    size_t data = type == NBD_READ ? pending[slot].length : 0;
    if (in_end - at < sizeof *r + data) break;
    if (type == NBD_WRITE) reply(pending[slot].unique, 0, &(struct fuse_write_out){pending[slot].length}, sizeof(struct fuse_write_out));
    else reply(pending[slot].unique, 0, r + 1, data);
    free_slots[free_count++] = slot, at += sizeof *r + data;
  }
  if (at) memmove(in, in + at, in_end -= at);
}

int main(int argc, char **argv) {
  if (argc != 4) return fputs("usage: forwarder MOUNTFILE UNIX-SOCKET EXPORT\n", stderr), 2;
  connect_nbd(argv[2], argv[3]);
  while (free_count < SLOTS) free_slots[free_count] = free_count, free_count++;
  check((fuse = open("/dev/fuse", O_RDWR | O_NONBLOCK)) >= 0, "/dev/fuse");
  char options[128];
  snprintf(options, sizeof options, "fd=%d,rootmode=100600,user_id=0,group_id=0,max_read=%d", fuse, MAX_IO);
  check(!mount("forwarder", argv[1], "fuse", 0, options), "mount");
  puts("ready"), fflush(stdout);
  for (;;) {
    int room = out_end + sizeof request < BUFFER;
    struct pollfd events[] = {{fuse, room ? POLLIN : 0}, {nbd, POLLIN | (out_end ? POLLOUT : 0)}};
    poll(events, 2, -1);
    if (events[1].revents & (POLLIN | POLLHUP)) complete();
    while (events[0].revents && free_count && out_end + sizeof request < BUFFER) { // take all that is queued, then send it at once
      if (read(fuse, request, sizeof request) > 0) serve((void *) request);
      else if (errno == EAGAIN || errno == ENOENT) break;
      else return 0; // unmounted
    }
    ssize_t sent = out_end ? send(nbd, out + out_start, out_end - out_start, MSG_DONTWAIT) : 0;
    if (sent > 0 && (out_start += sent) == out_end) out_start = out_end = 0;
  }
}
