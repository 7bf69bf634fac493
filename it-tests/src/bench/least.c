/*
 * A minimal NBD server for a mirror. It receives requests, submits them to the disks and sends replies. It has one
 * thread and no bitmap, locks or validation. `ways connections` uses it to measure the cost of the clients, sockets and
 * disks alone.
 *
 *   least SOCKET FILE FILE
 */
#define _GNU_SOURCE
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

enum { READ, WRITE, DISCONNECT };
enum { OPT_EXPORT_NAME = 1, OPT_ABORT, OPT_GO = 7, REP_ACK = 1, REP_INFO = 3 };
enum { BUFFER = 4 << 20, MAX_IN_FLIGHT = 4096, EVENTS = 256 };
static const uint32_t REP_ERR_UNSUP = 1u << 31 | 1;

#define PACKED __attribute__((packed))

struct PACKED request {
  uint32_t magic;
  uint16_t flags, type;
  uint64_t cookie, offset;
  uint32_t length;
};

struct PACKED reply {
  uint32_t magic, error;
  uint64_t cookie;
};

struct client {
  int socket;
  int received, answered;     /* the number of bytes in each of the two buffers */
  char *requests, *answers;
  struct client *next;        /* the next client that has replies to send */
};

struct transfer {
  struct iocb block[2];
  int left;                   /* the number of disk requests still in flight */
  int is_read;
  uint64_t cookie;
  uint32_t length, capacity;
  char *data;
  struct client *client;
  struct transfer *next;      /* the next transfer in the free list */
};

static int disks[2], completion_fd;
static uint64_t size;
static aio_context_t context;
static struct transfer *spare;
static struct client *answering;
static struct iocb *waiting[MAX_IN_FLIGHT];
static int count;

static void die(const char *what) {
  perror(what);
  exit(1);
}

static void receive(int socket, void *to, size_t bytes) {
  if (bytes > 0 && recv(socket, to, bytes, MSG_WAITALL) != (ssize_t)bytes) die("handshake");
}

static void deliver(int socket, const char *from, size_t bytes) {
  while (bytes > 0) {
    ssize_t sent = send(socket, from, bytes, MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN) return; /* The next read detects the error. */
    if (sent > 0) from += sent, bytes -= sent;
  }
}

static void answer_option(int socket, uint32_t option, uint32_t type, const void *data, uint32_t length) {
  struct PACKED { uint64_t magic; uint32_t option, type, length; } head = {
      htobe64(0x3e889045565a9), htobe32(option), htobe32(type), htobe32(length)};
  deliver(socket, (char *)&head, sizeof head);
  deliver(socket, data, length);
}

static void greet(int socket) {
  struct PACKED { uint64_t magic; uint32_t option, length; } head;
  struct PACKED { uint16_t type; uint64_t size; uint16_t flags; } export = {0, htobe64(size), htobe16(1)};
  uint32_t flags;
  deliver(socket, "NBDMAGICIHAVEOPT\0\3", 18);
  receive(socket, &flags, sizeof flags);
  while (1) {
    char data[64 << 10];
    receive(socket, &head, sizeof head);
    uint32_t option = be32toh(head.option), length = be32toh(head.length);
    if (length > sizeof data || option == OPT_EXPORT_NAME || option == OPT_ABORT) die("handshake");
    receive(socket, data, length);
    if (option == OPT_GO) break;
    answer_option(socket, option, REP_ERR_UNSUP, "", 0);
  }
  answer_option(socket, OPT_GO, REP_INFO, &export, sizeof export);
  answer_option(socket, OPT_GO, REP_ACK, "", 0);
}

static struct transfer *take(uint32_t length) {
  struct transfer *one = spare;
  if (one != NULL) spare = one->next;
  else if ((one = calloc(1, sizeof *one)) == NULL) die("memory");
  if (one->capacity < length) {
    free(one->data);
    one->data = aligned_alloc(4096, (length + 4095) / 4096 * 4096);
    one->capacity = length;
    if (one->data == NULL) die("memory");
  }
  return one;
}

static void begin(struct client *client, struct request *request) {
  static int turn;
  struct transfer *one = take(be32toh(request->length));
  one->is_read = be16toh(request->type) == READ;
  one->cookie = request->cookie;
  one->length = be32toh(request->length);
  one->client = client;
  one->left = one->is_read ? 1 : 2;
  if (!one->is_read) memcpy(one->data, request + 1, one->length);
  for (int i = 0; i < one->left; i++) {
    one->block[i] = (struct iocb){
        .aio_data = (uint64_t)one,
        .aio_lio_opcode = one->is_read ? IOCB_CMD_PREAD : IOCB_CMD_PWRITE,
        .aio_fildes = disks[one->is_read ? turn++ & 1 : i],
        .aio_buf = (uint64_t)one->data,
        .aio_nbytes = one->length,
        .aio_offset = be64toh(request->offset),
        .aio_flags = IOCB_FLAG_RESFD,
        .aio_resfd = completion_fd};
    waiting[count++] = &one->block[i];
  }
}

static void submit(void) {
  for (int begun = 0; begun < count;) {
    long taken = syscall(SYS_io_submit, context, (long)(count - begun), waiting + begun);
    if (taken <= 0) die("io_submit");
    begun += taken;
  }
  count = 0;
}

/* Starts all requests that have arrived. Returns false if the client has disconnected. */
static int serve(struct client *client) {
  ssize_t got = recv(client->socket, client->requests + client->received, BUFFER - client->received, 0);
  if (got <= 0) return got < 0 && errno == EAGAIN;
  client->received += got;
  int done = 0;
  while (client->received - done >= (int)sizeof(struct request)) {
    struct request *request = (struct request *)(client->requests + done);
    int whole = sizeof *request + (be16toh(request->type) == WRITE ? be32toh(request->length) : 0);
    if (be16toh(request->type) >= DISCONNECT) return 0;
    if (client->received - done < whole) break;
    if (count > MAX_IN_FLIGHT - 2) submit();
    begin(client, request);
    done += whole;
  }
  client->received -= done;
  memmove(client->requests, client->requests + done, client->received);
  return 1;
}

static void end(struct transfer *one) {
  struct client *client = one->client;
  uint32_t length = one->is_read ? one->length : 0;
  struct reply reply = {htobe32(0x67446698), 0, one->cookie};
  if (client->answered == 0) client->next = answering, answering = client;
  if (client->answered + sizeof reply + length > BUFFER) {
    deliver(client->socket, client->answers, client->answered);
    client->answered = 0;
  }
  memcpy(client->answers + client->answered, &reply, sizeof reply);
  memcpy(client->answers + client->answered + sizeof reply, one->data, length);
  client->answered += sizeof reply + length;
  one->next = spare;
  spare = one;
}

static void reap_completions(void) {
  static struct io_event events[MAX_IN_FLIGHT];
  struct timespec now = {0, 0};
  uint64_t counter;
  if (read(completion_fd, &counter, sizeof counter) < 0 && errno != EAGAIN) die("eventfd");
  long ended = syscall(SYS_io_getevents, context, 0L, (long)MAX_IN_FLIGHT, events, &now);
  for (long i = 0; i < ended; i++) {
    struct transfer *one = (struct transfer *)events[i].data;
    if (events[i].res != one->length) die("disk I/O");
    if (--one->left == 0) end(one);
  }
  for (; answering != NULL; answering = answering->next) {
    deliver(answering->socket, answering->answers, answering->answered);
    answering->answered = 0;
  }
}

static struct client *admit(int listener) {
  struct client *client = calloc(1, sizeof *client);
  if (client == NULL) die("memory");
  client->socket = accept(listener, NULL, NULL);
  client->requests = malloc(BUFFER);
  client->answers = malloc(BUFFER);
  greet(client->socket);
  fcntl(client->socket, F_SETFL, O_NONBLOCK);
  return client;
}

static void await(int poll, int file, void *of) {
  struct epoll_event event = {EPOLLIN, {.ptr = of}};
  if (epoll_ctl(poll, EPOLL_CTL_ADD, file, &event) < 0) die("epoll");
}

int main(int arguments, char **argument) {
  struct sockaddr_un address = {AF_UNIX, ""};
  struct stat status;
  if (arguments != 4 || strlen(argument[1]) >= sizeof address.sun_path) {
    fputs("usage: least SOCKET FILE FILE\n", stderr);
    return 2;
  }
  for (int i = 0; i < 2; i++) {
    disks[i] = open(argument[2 + i], O_RDWR | O_DIRECT);
    if (disks[i] < 0 || fstat(disks[i], &status) < 0) die(argument[2 + i]);
  }
  size = status.st_size;
  strcpy(address.sun_path, argument[1]);
  int listener = socket(AF_UNIX, SOCK_STREAM, 0), poll = epoll_create1(0);
  completion_fd = eventfd(0, EFD_NONBLOCK);
  if (syscall(SYS_io_setup, MAX_IN_FLIGHT, &context) < 0) die("io_setup");
  if (bind(listener, (struct sockaddr *)&address, sizeof address) < 0 || listen(listener, 128) < 0) die(argument[1]);
  await(poll, listener, &listener);
  await(poll, completion_fd, &completion_fd);
  printf("nbd+unix:///?socket=%s\n", argument[1]);
  fflush(stdout);
  while (1) {
    struct epoll_event ready[EVENTS];
    int found = epoll_wait(poll, ready, EVENTS, -1);
    for (int i = 0; i < found; i++) {
      void *of = ready[i].data.ptr;
      if (of == &completion_fd) {
        reap_completions();
      } else if (of == &listener) {
        struct client *client = admit(listener);
        await(poll, client->socket, client);
      } else if (!serve(of)) {
        epoll_ctl(poll, EPOLL_CTL_DEL, ((struct client *)of)->socket, NULL); /* Requests may still be in flight. */
        shutdown(((struct client *)of)->socket, SHUT_RDWR);
      }
    }
    submit();
  }
}
